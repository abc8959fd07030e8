//! Writes the directory with which a new node proves itself: its configuration, certificate and the cluster secret.
//!
//! The secrets come from the operator's directory of `certs create`. No node hands them out, so the right to add a
//! node does not include the right to read all records as one.

use std::collections::BTreeSet;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use chronik_client::members::Addresses;
use chronik_security::authority::Subject;

use super::arguments::BundleArguments;
use crate::certs::arguments::DEFAULT_DAYS;
use crate::certs::directory::{self, CERTIFICATE, Directory, REVOKED, SECRET};
use crate::connection::Failure;
use crate::files::{self, Mode};
use crate::print;

/// Files that all nodes have alike, with the keys that name them.
const COPIED: [(&str, &str); 3] =
    [("tls.ca_file", CERTIFICATE), ("tls.crl_file", REVOKED), ("security.cluster_secret_file", SECRET)];

pub(super) struct Bundle {
    authority: Directory,
    copied: Vec<String>,
    path: PathBuf,
    /// The name of the node's certificate and files.
    name: String,
}

impl Bundle {
    /// Reads the authority, so that a wrong path fails before the cluster changes. Returns none without `--certs`.
    pub(super) fn prepare(arguments: &BundleArguments, node_id: i32) -> Result<Option<Bundle>, Failure> {
        let Some(certs) = &arguments.certs else { return Ok(None) };
        let (authority, name) = (Directory::open(certs)?, format!("node{node_id}"));
        let copied = COPIED.iter().map(|(_, file)| directory::read(&certs.join(file))).collect::<Result<_, _>>()?;
        let path = arguments.bundle.clone().unwrap_or_else(|| PathBuf::from(&name));
        let fix = "name a new directory with --bundle. To follow the progress of an earlier run, leave out --certs";
        files::require_absent(&path, fix)?;
        Ok(Some(Bundle { authority, copied, path, name }))
    }

    /// Returns the configuration with the names of the bundle's files.
    pub(super) fn adapt(&self, config: &str) -> String {
        let (name, mut text) =
            (&self.name, "# Relative paths start in the working directory of the node.\n".to_owned());
        for line in config.lines() {
            let key = line.split_once(" = ").map_or("", |(key, _)| key);
            match (key, COPIED.iter().find(|(copied, _)| *copied == key)) {
                ("tls.cert_file", _) => text += &format!("{key} = \"{name}.crt\"\ntls.key_file = \"{name}.key\"\n"),
                ("tls.key_file", _) => {}
                // The files of the bundle have no passwords.
                ("tls.key_password_file" | "tls.keystore_password_file" | "tls.truststore_password_file", _) => {}
                (_, Some((_, file))) => text += &format!("{key} = \"{file}\"\n"),
                _ => text += &format!("{line}\n"),
            }
        }
        text
    }

    pub(super) fn write(self, config: &str, addresses: &Addresses) -> Result<(), Failure> {
        let Bundle { authority, copied, path, name } = self;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)
            .map_err(|error| files::unwritable(&path, &error))?;
        let hosts = BTreeSet::from([&addresses.kafka, &addresses.wal, &addresses.raft].map(|address| &address.host));
        let issued = authority.issue(&Subject::node(&name, &Vec::from_iter(hosts)), DEFAULT_DAYS)?;
        for ((_, file), text) in COPIED.iter().zip(copied) {
            files::write(&path.join(file), &text, Mode::Private)?;
        }
        for (extension, text) in [("key", &*issued.key_pem), ("crt", &issued.certificate_pem), ("toml", config)] {
            files::write(&path.join(format!("{name}.{extension}")), text, Mode::Private)?;
        }
        print::remark(&format!(
            "wrote {}: copy it to the new machine over an encrypted connection, and start the node in that directory",
            path.display()
        ));
        Ok(())
    }
}

/// Names the files of the configuration that the operator has to bring to the new machine.
pub(super) fn note_missing_files(config: &str, has_bundle: bool) {
    let is_bundled = |key: &str| key.starts_with("tls.") || key.starts_with("security.");
    let keys = config.lines().filter_map(|line| line.split_once(" = "));
    let keys = keys.filter(|(key, value)| key.ends_with("_file") || value.contains("_file = ")).map(|(key, _)| key);
    let missing: Vec<_> = keys.filter(|key| !(has_bundle && is_bundled(key))).collect();
    if !missing.is_empty() {
        print::remark(&format!("note: the new node needs the files of {}", missing.join(", ")));
    }
    if missing.into_iter().any(is_bundled) {
        print::remark(
            "note: --certs DIR makes its certificate with the authority of `certs create`, and adds the secret",
        );
    }
}
