//! Reads and checks `[cluster.discovery]` for a node that has no `[[peers]]`.

use std::path::PathBuf;

use chronik_discovery::{Product, Registry, RegistryConfig, check_url};
use chronik_runtime::config::discovery::{Discovery, Seeds};
use chronik_runtime::config::{Config, Dns, HostPort};
use chronik_security::Secret;

use crate::addresses::is_wildcard;
use crate::one_address::{KAFKA_PORT, RAFT_PORT};
use crate::problem::{Code, Problem, Severity};
use crate::schema::discovery::{
    CA_FILE, CERT_FILE, EXPECT, INSECURE, JOIN, KEY_FILE, PASSWORD_FILE, PREFIX, SERVICE, TOKEN_FILE, URL, USER,
};
use crate::schema::{DISCOVERY_MODE, Key, LISTEN_HTTP, LISTEN_KAFKA, LISTEN_RAFT, LISTEN_WAL};
use crate::secret_file::{exposed_secret, unusable_file};
use crate::settings::{Origin, Settings, invalid, place_of, text};
use crate::value::{Address, Value};

/// Each key, the modes that read it, and whether they require it.
const USES: [(&Key, &[&str], bool); 12] = [
    (&JOIN, &["join"], true),
    (&EXPECT, &["dns", "consul", "etcd"], true),
    (&INSECURE, &["join", "dns", "consul", "etcd"], false),
    (&URL, &["consul", "etcd"], true),
    (&CA_FILE, &["consul", "etcd"], false),
    (&CERT_FILE, &["consul", "etcd"], false),
    (&KEY_FILE, &["consul", "etcd"], false),
    (&SERVICE, &["consul"], true),
    (&TOKEN_FILE, &["consul"], false),
    (&PREFIX, &["etcd"], true),
    (&USER, &["etcd"], false),
    (&PASSWORD_FILE, &["etcd"], false),
];

/// Returns the addresses of `join`.
pub(crate) fn join_list(settings: &Settings) -> &[Address] {
    match &settings.entry(&JOIN).value {
        Some(Value::Addresses(addresses)) if settings.text(&DISCOVERY_MODE) == "join" => addresses,
        _ => &[],
    }
}

/// Returns the URLs of the registry.
pub(crate) fn urls(settings: &Settings) -> Vec<String> {
    text(settings, &URL).iter().flat_map(|urls| urls.split(',')).map(|url| url.trim().to_owned()).collect()
}

/// Returns the number of founders; none if the settings only lead to an existing cluster.
pub(crate) fn founders(settings: &Settings) -> Option<usize> {
    match settings.entry(&EXPECT).value {
        Some(Value::Integer(expect)) => usize::try_from(expect).ok(),
        _ => Some(join_list(settings).len()).filter(|count| *count > 1),
    }
}

/// Finds a key of discovery on a node that would run alone, because no mode reads that key.
pub(crate) fn missing_mode(settings: &Settings) -> Option<Problem> {
    let set = USES.iter().filter(|(key, _, is_required)| *is_required && settings.entry(key).value.is_some());
    let (key, modes, _) = set.min_by_key(|(_, modes, _)| modes.len()).filter(|_| !settings.is_cluster())?;
    Some(
        Problem::error(Code::Cluster, format!("`{}` is set, but no `mode` that reads it", key.path()))
            .at(place_of(&settings.entry(key).origin, "…"))
            .why("without a mode of discovery and without peers, this would be a single node")
            .fix(format!("set `mode` in [cluster.discovery] to \"{}\"", modes.join("\" or \""))),
    )
}

/// Finds an entry of `join` with the port of another service. That is no error: other nodes may have other ports.
pub(crate) fn wrong_ports(settings: &Settings) -> Option<Problem> {
    let port_of = |key: &Key| settings.address(key)?.port;
    // A detected port comes from the list itself.
    let raft = port_of(&LISTEN_RAFT).filter(|_| !matches!(settings.entry(&LISTEN_RAFT).origin, Origin::Detected(_)));
    let services = [
        (Some(KAFKA_PORT), "Kafka clients"),
        (port_of(&LISTEN_KAFKA), "Kafka clients"),
        (port_of(&LISTEN_WAL), "records (`wal`)"),
        (port_of(&LISTEN_HTTP), "HTTP"),
    ];
    join_list(settings).iter().filter(|address| address.port != raft).find_map(|address| {
        let (_, service) = services.iter().find(|(port, _)| *port == address.port)?;
        let meant = Address { port: raft.or(Some(RAFT_PORT)), ..address.clone() };
        Some(
            Problem::warning(Code::Contradiction, format!("{address} in `join` has the port for {service}"))
                .at(place_of(&settings.entry(&JOIN).origin, &address.to_string()))
                .why("nodes find each other only at their `raft` ports, so an empty node would wait for ever")
                .fix(format!("list the `raft` address of each node, for example {meant}")),
        )
    })
}

/// Finds keys that the mode needs and lacks, and keys that it would ignore.
pub(crate) fn check_keys(settings: &Settings) -> Vec<Problem> {
    let mode = settings.text(&DISCOVERY_MODE);
    let at_mode = || place_of(&settings.entry(&DISCOVERY_MODE).origin, mode);
    if settings.peers.is_some() && !["static", "dns"].contains(&mode) {
        return vec![
            Problem::error(
                Code::Contradiction,
                format!("`mode = \"{mode}\"` finds the nodes, but peers are listed too"),
            )
            .at(at_mode())
            .why("the two may name different founders")
            .fix("remove the list of peers, or the table [cluster.discovery]"),
        ];
    }
    let problem = |(key, modes, is_required): &(&Key, &[&str], bool)| {
        let (entry, is_read) = (settings.entry(key), settings.discovers() && modes.contains(&mode));
        let is_default = key.default.is_some() && entry.value == Some(Value::Boolean(false));
        if entry.origin != Origin::Default && !is_read && !is_default {
            let what = match settings.peers {
                Some(_) => format!("`{}` has no effect on a node with a peers list", key.path()),
                None => format!("`{}` has no effect with `mode = \"{mode}\"`", key.path()),
            };
            let fix = format!("remove it, or use it without a peers list and with the mode {}", modes.join(" or "));
            return Some(Problem::error(Code::Contradiction, what).at(place_of(&entry.origin, "…")).fix(fix));
        }
        (is_read && *is_required && entry.value.is_none()).then(|| {
            Problem::error(Code::Missing, format!("`mode = \"{mode}\"` without a peers list needs `{}`", key.name))
                .at(at_mode())
                .why(key.about)
                .fix(format!("set `{}` in [cluster.discovery] (docs/operate/discovery.md)", key.name))
        })
    };
    USES.iter().filter_map(problem).collect()
}

/// Returns the discovery of a node without peers; none if a problem was reported, here or by [`check_keys`].
pub(crate) fn config(settings: &Settings, dns: Option<&Dns>, problems: &mut Vec<Problem>) -> Option<Discovery> {
    let seeds = match settings.text(&DISCOVERY_MODE) {
        "join" => Seeds::Join(join(settings, problems)?),
        "dns" => Seeds::Dns { dns: dns?.clone(), expect: founders(settings)? },
        _ => Seeds::Registry { config: registry(settings, problems)?, expect: founders(settings)? },
    };
    Some(Discovery { seeds, is_insecure: settings.entry(&INSECURE).value == Some(Value::Boolean(true)) })
}

fn join(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Vec<HostPort>> {
    settings.entry(&JOIN).value.as_ref()?;
    let mut listed: Vec<HostPort> = Vec::new();
    for address in join_list(settings) {
        let parsed = HostPort::parse(&address.to_string()).filter(|it| !is_wildcard(&it.host));
        let is_listed =
            |it: &HostPort| listed.iter().any(|other| other.to_string().eq_ignore_ascii_case(&it.to_string()));
        match parsed {
            Some(parsed) if !is_listed(&parsed) => listed.push(parsed),
            parsed => {
                let why = if parsed.is_some() { "is listed twice" } else { "is no address to connect to" };
                let problem = invalid(settings, &JOIN, &format!("{address} {why}"));
                problems.push(
                    problem.fix("list the `raft` address of each founder once, for example node1.example.com:5001"),
                );
                return None;
            }
        }
    }
    if listed.is_empty() {
        problems.push(invalid(settings, &JOIN, "the list is empty").fix("list the `raft` addresses of the founders"));
        return None;
    }
    Some(listed)
}

fn registry(settings: &Settings, problems: &mut Vec<Problem>) -> Option<RegistryConfig> {
    let (urls, reported) = (urls(settings), problems.len());
    let mut refuse = |key: &Key, what: &str, fix: &str| problems.push(invalid(settings, key, what).fix(fix));
    let path = |key: &Key| text(settings, key).map(PathBuf::from);
    if let Some(why) = urls.iter().find_map(|url| check_url(url).err()) {
        refuse(&URL, why, "write it like http://127.0.0.1:8500; secrets go into `token_file` or `password_file`");
    }
    let is_made_of = |name: &str, others: &[u8]| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
    };
    let product = if settings.text(&DISCOVERY_MODE) == "consul" {
        let service = text(settings, &SERVICE)?;
        if !is_made_of(&service, b"-_") {
            refuse(&SERVICE, "it is not the name of a service", "use letters, digits, `-` and `_`");
        }
        Product::Consul { service, token_file: path(&TOKEN_FILE) }
    } else {
        let prefix = text(settings, &PREFIX)?.trim_end_matches('/').to_owned();
        if !is_made_of(&prefix, b"-_./") {
            refuse(&PREFIX, "it is not a prefix of keys", "use letters, digits and `-_./`, for example /chronik/prod");
        }
        match (text(settings, &USER), path(&PASSWORD_FILE)) {
            (Some(_), None) => refuse(&USER, "it needs a password", "set `password_file` in [cluster.discovery]"),
            (None, Some(_)) => refuse(&PASSWORD_FILE, "it needs a user", "set `user` in [cluster.discovery]"),
            _ => {}
        }
        Product::Etcd { prefix, login: text(settings, &USER).zip(path(&PASSWORD_FILE)) }
    };
    let identity = path(&CERT_FILE).zip(path(&KEY_FILE).or(path(&CERT_FILE)));
    if identity.is_none() && path(&KEY_FILE).is_some() {
        refuse(&KEY_FILE, "it needs a certificate", "set `cert_file` in [cluster.discovery]");
    }
    (problems.len() == reported && !urls.is_empty()).then(|| RegistryConfig {
        urls,
        ca_file: path(&CA_FILE),
        identity,
        product,
    })
}

/// Checks the files for the registry.
pub(crate) fn check_files(node: &Config, problems: &mut Vec<Problem>) {
    let discovery = node.cluster.as_ref().and_then(|cluster| cluster.discovery.as_ref());
    let Some(Discovery { seeds: Seeds::Registry { config, .. }, .. }) = discovery else { return };
    let identity = crate::identity::read(&node.data_dir).ok().flatten();
    problems.extend(file_problems(config, identity.is_some_and(|it| !it.founded_alone && !it.cluster_id.is_empty())));
}

/// A member runs without its registry, so it gets only warnings.
fn file_problems(config: &RegistryConfig, is_member: bool) -> Vec<Problem> {
    let mut problems = Vec::new();
    let secret_file = match &config.product {
        Product::Consul { token_file, .. } => token_file.as_ref(),
        Product::Etcd { login, .. } => login.as_ref().map(|(_, password_file)| password_file),
    };
    if let Some(path) = secret_file {
        problems.extend(Secret::read(path).err().as_ref().map(unusable_file));
        problems.extend(exposed_secret(path));
    }
    problems.extend(config.identity.as_ref().and_then(|(_, key_file)| exposed_secret(key_file)));
    problems
        .extend(Registry::new(config).err().map(|error| Problem::error(Code::Unreadable, error.why).fix(error.fix)));
    if is_member {
        problems.iter_mut().for_each(|problem| problem.severity = Severity::Warning);
    }
    problems
}

/// Returns the addresses at which a command looks for the cluster. All nodes are taken to have the Kafka port of `local`.
pub(crate) fn kafka_addresses(settings: &Settings, local: Address) -> Vec<Address> {
    let mut hosts: Vec<String> = join_list(settings).iter().filter_map(|address| address.host.clone()).collect();
    hosts.extend(text(settings, &crate::schema::DNS_SERVICE).filter(|_| settings.text(&DISCOVERY_MODE) == "dns"));
    hosts.dedup();
    if hosts.is_empty() {
        return vec![local];
    }
    hosts.into_iter().map(|host| Address { host: Some(host), port: local.port }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_stops_only_an_empty_node() {
        let absent = PathBuf::from("absent");
        for product in [
            Product::Consul { service: "c".to_owned(), token_file: Some(absent.clone()) },
            Product::Etcd { prefix: "/c".to_owned(), login: Some(("u".to_owned(), absent.clone())) },
        ] {
            let config =
                RegistryConfig { urls: vec!["http://127.0.0.1:1".to_owned()], ca_file: None, identity: None, product };
            let severities =
                |is_member| file_problems(&config, is_member).iter().map(|it| it.severity).collect::<Vec<_>>();
            assert_eq!([false, true].map(severities), [[Severity::Error], [Severity::Warning]]);
        }
    }

    #[test]
    fn no_problem_shows_the_login_of_a_url() {
        for keys in [
            r#"url = "http://u:pencil@a:1""#,
            r#"url = ["http://u:pencil@a:1", "http://u:pen/@pencil@b:1"]"#,
            r#"url = ["u:pencil@a:1"]"#,
            r#"urls = "http://u:pencil@a:1""#,
            r#"url = "http://u:pencil@a:1"#,
        ] {
            let problems = crate::check_text(&format!("[cluster.discovery]\n{keys}\n")).problems.concat();
            assert!(problems.contains("error[") && !problems.contains("pencil"), "{problems}");
        }
    }
}
