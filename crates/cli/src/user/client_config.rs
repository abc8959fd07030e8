//! The client properties that `--write-client-config` writes. They name no other file, so they work on any machine.

use std::path::Path;

use chronik_config::{jaas, properties};
use chronik_security::sasl::Mechanism;
use chronik_security::scram::Hash;
use chronik_security::{Protocol, Secret};

use crate::connection::security::{MECHANISM, PROTOCOL};
use crate::connection::{Failure, Session, tls};
use crate::exit::Exit;
use crate::files::{self, Mode};
use crate::print;

/// Finds the usual reasons for a failed write before the user is changed.
pub(super) fn check(path: &Path, may_overwrite: bool) -> Result<(), Failure> {
    // A write replaces the name, which must not happen to a link or a device.
    if !(may_overwrite && path.symlink_metadata().is_ok_and(|found| found.is_file())) {
        files::require_absent(path, "name another file, or replace a regular file with --overwrite")?;
    }
    let directory = path.with_file_name(".");
    rustix::fs::access(directory, rustix::fs::Access::WRITE_OK).map_err(|error| files::unwritable(path, &error.into()))
}

/// Takes the brokers and the trusted authorities from the session, but none of its credentials.
pub(super) fn write(path: &Path, session: &Session, user: &str, hash: Hash, password: &Secret) -> Result<(), Failure> {
    let settings = session.cluster.settings();
    let protocol = if settings.security.tls.is_some() { Protocol::SaslSsl } else { Protocol::SaslPlaintext };
    let mut lines = vec![
        ("bootstrap.servers", settings.bootstrap_servers.join(",")),
        (PROTOCOL, protocol.name().to_owned()),
        (MECHANISM, Mechanism::Scram(hash).name().to_owned()),
        jaas::scram(user, password.expose()),
    ];
    if protocol.has_tls() {
        lines.extend(tls::portable_trust(&session.properties).map_err(|problem| Failure::new(problem, Exit::Failed))?);
    }
    let lines: Vec<_> = lines.iter().map(|(name, value)| (*name, value.as_str())).collect();
    files::write(path, &properties::text(&lines), Mode::Private)?;
    if settings.security.sasl.is_none() {
        let file = path.display();
        print::remark(&format!(
            "note: this listener has no SASL. Set bootstrap.servers and {PROTOCOL} in {file} to one that has"
        ));
    }
    Ok(())
}
