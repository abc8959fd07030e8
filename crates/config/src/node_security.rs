//! Reads and checks the keys that secure the ports for nodes and for HTTP.

use chronik_runtime::config::Config;
use chronik_runtime::config::http::HttpSecurity;
use chronik_security::nodes::{ClusterSecrets, Mode, NodeSecurity};
use chronik_security::tls::TlsFiles;

use crate::problem::{Code, Problem};
use crate::schema::{Key, nodes as keys};
use crate::secret_file::{exposed_secret, unusable_file};
use crate::settings::{Settings, invalid, text};
use crate::value::Value;

pub(crate) fn nodes(settings: &Settings, tls: Option<TlsFiles>, problems: &mut Vec<Problem>) -> Option<NodeSecurity> {
    let secret_file = text(settings, &keys::CLUSTER_SECRET_FILE);
    let mode = match (text(settings, &keys::BETWEEN_NODES).as_deref(), &secret_file) {
        (Some("plain"), _) | (None, None) => return None,
        (Some("accept"), _) => Mode::Accept,
        (Some("connect"), _) => Mode::Connect,
        _ => Mode::Require,
    };
    let (key, lack, fix) = match (secret_file, tls.filter(|tls| tls.ca_file.is_some())) {
        (Some(path), Some(tls)) => return Some(NodeSecurity { mode, tls, secret_file: path.into() }),
        (None, _) => (&keys::BETWEEN_NODES, "it needs a cluster secret", "`cluster_secret_file` in [security]"),
        (_, None) => (
            &keys::CLUSTER_SECRET_FILE,
            "it needs a certificate and an authority",
            "`cert_file`, `key_file` and `ca_file` in [tls]",
        ),
    };
    problems
        .push(invalid(settings, key, lack).fix(format!("set {fix}; `chronik-server certs create` makes the files")));
    None
}

pub(crate) fn http(settings: &Settings) -> HttpSecurity {
    let flag = |key: &Key| settings.entry(key).value.as_ref().map(|value| *value == Value::Boolean(true));
    HttpSecurity {
        ports: Vec::new(),
        tls: flag(&keys::HTTP_TLS),
        authentication: flag(&keys::HTTP_AUTHENTICATION),
        has_open_probes: flag(&keys::OPEN_PROBES) == Some(true),
    }
}

/// Checks the secret file, and that HTTP has the certificate that it is told to use.
pub(crate) fn check_files(broker: &Config, problems: &mut Vec<Problem>) {
    if let Some(nodes) = &broker.security.nodes {
        problems.extend(ClusterSecrets::read(&nodes.secret_file).err().as_ref().map(unusable_file));
        problems.extend(exposed_secret(&nodes.secret_file));
    }
    if broker.security.http.tls == Some(true) && broker.http_tls().is_none() {
        let problem = Problem::error(Code::Contradiction, "`http.tls` is true, but the node has no certificate");
        problems.push(problem.fix("set `cert_file` and `key_file` in [tls]"));
    }
}
