//! The HTTP addresses of a node.

use std::net::{IpAddr, SocketAddr};

use chronik_runtime::config::http::{SCHEMA_REGISTRY_PORT, SEARCH_PORT};

use crate::addresses::{self, Resolve, port_conflict};
use crate::problem::{Code, Problem};
use crate::schema::{self, Key};
use crate::settings::{Origin, Settings};
use crate::value::{Address, Value};

/// The addresses on which a node serves HTTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HttpAddresses {
    /// Serves all routes. `None` if HTTP is off.
    pub main: Option<SocketAddr>,
    /// The user has set `main`. A failure to bind it then stops the start.
    pub is_explicit: bool,
    /// Serves only `/metrics`.
    pub metrics: Option<SocketAddr>,
    /// Serves only the schema registry.
    pub schema_registry: Option<SocketAddr>,
    /// Serves only searches.
    pub search: Option<SocketAddr>,
}

/// Reads the settings; `others` are the ports of the node that it has besides.
pub(crate) fn config(
    settings: &mut Settings,
    others: &[(&'static str, SocketAddr)],
    problems: &mut Vec<Problem>,
    resolve: Resolve,
) -> HttpAddresses {
    let is_enabled = settings.entry(&schema::HTTP_ENABLED).value == Some(Value::Boolean(true));
    let is_explicit = is_given(settings, &schema::LISTEN_HTTP);
    // An old name gives a port alone.
    let has_no_host = |key| settings.address(key).is_some_and(|address| address.host.is_none());
    for (key, stays) in [
        (&schema::LISTEN_HTTP, !is_explicit || has_no_host(&schema::LISTEN_HTTP)),
        (&schema::LISTEN_METRICS, has_no_host(&schema::LISTEN_METRICS)),
    ] {
        if stays {
            stay_within(others, settings, key);
        }
    }
    let search_key = &schema::api::LISTEN_SEARCH;
    if let Some((search, main)) = settings.address(search_key).zip(settings.address(&schema::LISTEN_HTTP)) {
        let address = search.clone().over(main);
        settings.replace_value(search_key, Value::Address(address));
    }
    let mut http = HttpAddresses { is_explicit, ..HttpAddresses::default() };
    let metrics = addresses::all(settings, &schema::LISTEN_METRICS, problems, resolve).first().copied();
    http.metrics = metrics.filter(|address| is_free(("metrics", *address), others, settings, problems));
    let mut taken: Vec<_> = others.iter().copied().chain(metrics.map(|address| ("metrics", address))).collect();
    let registry = addresses::all(settings, &schema::api::LISTEN_SCHEMA_REGISTRY, problems, resolve).first().copied();
    http.schema_registry = registry.filter(|address| is_free((SCHEMA_REGISTRY_PORT, *address), &taken, settings, problems));
    taken.extend(registry.map(|address| (SCHEMA_REGISTRY_PORT, address)));
    if is_enabled {
        let search = addresses::all(settings, search_key, problems, resolve).first().copied();
        http.search = search.filter(|address| is_free((SEARCH_PORT, *address), &taken, settings, problems));
        taken.extend(search.map(|address| (SEARCH_PORT, address)));
        let whole = addresses::all(settings, &schema::LISTEN_HTTP, problems, resolve).first().copied();
        http.main = whole.filter(|address| is_free(("http", *address), &taken, settings, problems));
        if whole.is_some() && http.main.is_none() && !is_explicit {
            // Written out and read again, the default would be somebody's wish.
            http.search = None;
            settings.replace_value(&schema::HTTP_ENABLED, Value::Boolean(false));
        }
    }
    http
}

/// Who keeps clients to one interface does not expect HTTP on all of them.
fn stay_within(others: &[(&'static str, SocketAddr)], settings: &mut Settings, key: &Key) {
    let kafka = others.iter().find(|(service, _)| *service == "kafka").map(|(_, address)| address.ip());
    // Without one its address is in error, and said to be.
    let ip = kafka.unwrap_or(IpAddr::from([0, 0, 0, 0]));
    if let Some(address) = settings.address(key).cloned() {
        settings.replace_value(key, Value::Address(Address { host: Some(ip.to_string()), ..address }));
    }
}

fn is_given(settings: &Settings, key: &Key) -> bool {
    settings.entry(key).origin != Origin::Default
}

/// A port that nobody asked for gives way to one that somebody did.
fn is_free(
    own: (&'static str, SocketAddr),
    others: &[(&'static str, SocketAddr)],
    settings: &Settings,
    problems: &mut Vec<Problem>,
) -> bool {
    let Some((conflict, other)) = others.iter().find_map(|other| Some((port_conflict(*other, own, settings)?, other.0))) else {
        return true;
    };
    problems.push(match own.0 == "http" && !is_given(settings, &schema::LISTEN_HTTP) {
        false => conflict,
        true => Problem::warning(Code::PortConflict, format!("HTTP is off: `{other}` uses its port, {}", own.1.port()))
            .why("no HTTP address is configured, and another service of this node uses the default port")
            .fix("set `http` in [node.addresses] to another port, or set `enabled = false` in [http]"),
    });
    false
}

#[cfg(test)]
mod tests {
    use crate::load::lay;
    use crate::layer::Layer;
    use crate::{file, node};
    use super::*;

    fn read(text: &str) -> (HttpAddresses, Vec<String>) {
        let layer: Layer = file::parse("chronik.toml", text);
        let (mut settings, mut problems) = lay(vec![layer]);
        let resolve: Resolve = |host, port| Ok(vec![SocketAddr::new(host.parse().expect("an address"), port)]);
        let broker = node::config(&mut settings, &mut problems, resolve);
        let http = config(&mut settings, &addresses::listens(&broker), &mut problems, resolve);
        (http, problems.iter().map(Problem::to_string).collect())
    }

    fn at(port: u16) -> Option<SocketAddr> {
        Some(SocketAddr::from(([0, 0, 0, 0], port)))
    }

    /// On every address, of IPv4 and IPv6.
    fn by_default() -> Option<SocketAddr> {
        Some("[::]:6092".parse().expect("an address"))
    }

    #[test]
    fn a_node_listens_for_http_unless_it_is_told_not_to() {
        assert_eq!(read("").0, HttpAddresses { main: by_default(), ..HttpAddresses::default() });
        assert_eq!(read("[http]\nenabled = false\n").0.main, None);
        let (http, problems) = read("[node.addresses]\nhttp = \"0.0.0.0:7000\"\nmetrics = \"0.0.0.0:13092\"\n");
        assert_eq!(http, HttpAddresses { main: at(7000), is_explicit: true, metrics: at(13092), ..HttpAddresses::default() });
        assert!(problems.is_empty(), "{problems:?}");
    }

    #[test]
    fn http_stays_on_the_interface_of_the_clients_unless_somebody_says_otherwise() {
        assert_eq!(read("[node.addresses]\nkafka = \"0.0.0.0:9092\"\n").0.main, at(6092));
        let (http, problems) = read("[node.addresses]\nkafka = \"127.0.0.1:9092\"\n");
        assert_eq!(http.main, Some(SocketAddr::from(([127, 0, 0, 1], 6092))), "{problems:?}");
        let (http, _) = read("[node.addresses]\nkafka = \"127.0.0.1:9092\"\nhttp = \"0.0.0.0:6092\"\n");
        assert_eq!(http.main, at(6092));
        let (http, problems) = read("[node.addresses]\nkafka = \"[::1]:9092\"\n");
        assert_eq!(http.main.map(|address| address.to_string()).as_deref(), Some("[::1]:6092"), "{problems:?}");
    }

    #[test]
    fn two_services_on_one_port_are_refused_unless_it_is_the_default_that_is_in_the_way() {
        let (http, problems) = read("[node.addresses]\nkafka = \"0.0.0.0:6092\"\n");
        assert_eq!(http.main, None);
        for text in ["warning[CHK0205]: HTTP is off: `kafka` uses its port, 6092", "fix   set `http` in [node.addresses] to another port, or set"] {
            assert!(problems[0].contains(text), "{problems:?}");
        }
        for both in ["kafka = \"0.0.0.0:7000\"\nhttp = \"0.0.0.0:7000\"", "metrics = \"0.0.0.0:7000\"\nhttp = \"127.0.0.1:7000\""] {
            let (_, problems) = read(&format!("[node.addresses]\n{both}\n"));
            assert!(problems[0].contains("error[CHK0205]: port conflict on 7000"), "{problems:?}");
        }
    }
}
