//! The output of `certs`: certificates, and the configuration that uses them.

use std::path::Path;

use chronik_security::authority::{Description, Role, Subject, hex, now};
use chronik_units::time::rfc3339;
use serde_json::json;

use super::directory::{CERTIFICATE, History, KEY, REVOKED, SECRET, TRUST_PROPERTIES, files_of};
use crate::arguments::Output;
use crate::files::absolute;
use crate::print::{self, Column};

const EXPIRING_WITHIN_S: i64 = 30 * 86_400;

pub(super) fn created(path: &Path, subjects: &[Subject]) -> String {
    format!(
        "Created an authority in {}. Keep {KEY} private: it signs certificates, and no node needs it.\n\n{}\n\
         Clients trust the authority with: --client-config {}\n",
        path.display(),
        added(path, subjects),
        path.join(TRUST_PROPERTIES).display()
    )
}

pub(super) fn added(path: &Path, subjects: &[Subject]) -> String {
    let row = |subject: &Subject| {
        vec![subject.name.clone(), role(subject).to_owned(), hosts(subject), files_of(subject).join(" ")]
    };
    let columns = ["NAME", "KIND", "HOSTS", "FILES"].map(Column::left);
    let mut text = print::aligned(&columns, &subjects.iter().map(row).collect::<Vec<_>>());
    let first = |role| subjects.iter().find(|subject| subject.role == role).map(|subject| &subject.name);
    if let Some(name) = first(Role::Node) {
        text += &format!(
            "\nAdd to the configuration file of `{name}`; other nodes name their own certificate and key:\n\n"
        );
        text += &configuration(path, name, first(Role::Client).is_some());
    }
    if let Some(name) = first(Role::Client) {
        let file = path.join(format!("{name}.properties"));
        text += &format!("\nLog in as User:CN={name} with: --client-config {}\n", file.display());
    }
    text
}

fn configuration(path: &Path, node: &str, has_clients: bool) -> String {
    let line = |key: &str, file: &str| format!("{key} = {}", toml::Value::String(absolute(&path.join(file))));
    let mut lines = vec![
        "[security]".to_owned(),
        "protocol = \"SSL\"  # \"SASL_SSL\" for users with passwords".to_owned(),
        "# between_nodes = \"require\"  # for a new cluster, with the next line".to_owned(),
        format!("# {}", line("cluster_secret_file", SECRET)),
        "[tls]".to_owned(),
        line("cert_file", &format!("{node}.crt")),
        line("key_file", &format!("{node}.key")),
        line("ca_file", CERTIFICATE),
        line("crl_file", REVOKED),
    ];
    lines.extend(has_clients.then(|| "client_certificates = \"required\"".to_owned()));
    lines.iter().map(|line| format!("  {line}\n")).collect()
}

pub(super) fn certificates(certificates: &[Description], history: &History, output: Output) {
    let time = |seconds: i64| rfc3339(seconds * 1000);
    if output != Output::Table {
        let document = certificates.iter().map(|found| {
            json!({
                "name": found.subject.name,
                "kind": role(&found.subject),
                "state": state(found, history),
                "not_before": time(found.validity.not_before),
                "not_after": time(found.validity.not_after),
                "hosts": found.subject.hosts,
                "serial": hex(&found.serial),
            })
        });
        return print::document(&document.collect(), output);
    }
    let row = |found: &Description| {
        let (subject, end) = (&found.subject, time(found.validity.not_after));
        let day = end.split('T').next().unwrap_or_default();
        [subject.name.as_str(), role(subject), state(found, history), day, &hosts(subject)].map(str::to_owned).to_vec()
    };
    let columns = ["NAME", "KIND", "STATE", "EXPIRES", "HOSTS"].map(Column::left);
    print::out(&print::aligned(&columns, &certificates.iter().map(row).collect::<Vec<_>>()));
}

fn state(certificate: &Description, history: &History) -> &'static str {
    match certificate.validity.not_after - now() {
        _ if history.is_revoked(certificate) => "revoked",
        _ if certificate.validity.not_before > now() => "not yet valid",
        ..0 => "expired",
        0..EXPIRING_WITHIN_S => "expiring",
        _ => "valid",
    }
}

fn role(subject: &Subject) -> &'static str {
    match subject.role {
        Role::Authority => "authority",
        Role::Node => "node",
        Role::Client => "client",
    }
}

fn hosts(subject: &Subject) -> String {
    if subject.hosts.is_empty() { "-".to_owned() } else { subject.hosts.join(",") }
}
