//! The brokers that client properties name. Properties that seem to name brokers in another way are an error, because
//! the command would otherwise work on the default cluster.

use chronik_config::{Address, Code, Problem};
use chronik_security::Protocol;

use super::security::PROTOCOL;
use super::{Properties, spelling};

pub(super) const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";
/// Names of the same setting in other programs.
const LOOK_ALIKES: [&str; 5] =
    [BOOTSTRAP_SERVERS, "bootstrap.server", "metadata.broker.list", "broker.list", "brokers"];
/// The port that librdkafka uses for a host without one.
const DEFAULT_PORT: u16 = 9092;

/// Returns the addresses; none if the properties say nothing about brokers.
pub(super) fn of(properties: &Properties) -> Result<Vec<String>, Problem> {
    if properties.place(BOOTSTRAP_SERVERS).is_none() {
        let Some(name) = properties.names().find(|name| seems_to_name_brokers(properties, name)) else {
            return Ok(Vec::new());
        };
        let problem = Problem::error(
            Code::UnknownKey,
            format!("this property seems to name brokers, but it is not {BOOTSTRAP_SERVERS}"),
        )
        .why("the command would connect to the default cluster instead")
        .fix(format!("write {BOOTSTRAP_SERVERS}=HOST:PORT on a line of its own, or give --bootstrap-server"));
        return Err(properties.at(name, problem));
    }
    let refuse = |problem| properties.at(BOOTSTRAP_SERVERS, problem);
    if let Some(earlier) = properties.replaced(BOOTSTRAP_SERVERS) {
        let problem =
            Problem::error(Code::GivenTwice, "the file has two different lists of brokers").at(earlier.clone());
        return Err(refuse(problem.fix("remove one of the lines, or give --bootstrap-server")));
    }
    let value = properties.value(BOOTSTRAP_SERVERS).unwrap_or_default();
    let items: Vec<&str> = value.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
    if items.is_empty() {
        let problem = Problem::error(Code::EmptyValue, "the list of brokers is empty");
        return Err(refuse(problem.fix("write HOST:PORT of a broker, or give --bootstrap-server")));
    }
    items.into_iter().map(|item| address(item, properties).map_err(refuse)).collect()
}

/// Reads `HOST:PORT`, `HOST` or `LISTENER://HOST:PORT`. The error quotes nothing: a password may have been joined to it.
fn address(item: &str, properties: &Properties) -> Result<String, Problem> {
    let item = without_listener(item, properties)?;
    let address = Address::parse(item, true).map_err(|_| {
        Problem::error(Code::Malformed, "the list of brokers has an item that is not HOST:PORT")
            .fix("separate the addresses by commas, and remove quotes and comments: they are part of a value")
    })?;
    Ok(Address { port: address.port.or(Some(DEFAULT_PORT)), ..address }.to_string())
}

/// Removes the name of a listener before an address, which Java ignores. Fails if that name promises TLS or a login, and the
/// connection would lack it.
pub(super) fn without_listener<'a>(item: &'a str, properties: &Properties) -> Result<&'a str, Problem> {
    let is_listener = |name: &str| {
        let is_word = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
        is_word && !name.to_lowercase().starts_with("http")
    };
    let Some((name, rest)) = item.trim().split_once("://").filter(|(name, _)| is_listener(name)) else {
        return Ok(item);
    };
    let protocol = |name: &str| Protocol::from_name(&name.to_uppercase()).unwrap_or_default();
    let (named, used) = (protocol(name), protocol(properties.value(PROTOCOL).unwrap_or_default()));
    if (named.has_tls() && !used.has_tls()) || (named.has_sasl() && !used.has_sasl()) {
        let what = format!("an address begins with {name}://, and {PROTOCOL} is another protocol");
        return Err(Problem::error(Code::Contradiction, what).fix(format!("set {PROTOCOL}={name}")));
    }
    Ok(rest)
}

fn seems_to_name_brokers(properties: &Properties, name: &str) -> bool {
    let value = properties.value(name).unwrap_or_default();
    // A backslash at the end of the line before, or a word such as `export`, makes the property a part of a value.
    if LOOK_ALIKES
        .iter()
        .any(|known| value.split_once('=').is_some_and(|(before, _)| spelling::resembles(before, known)))
    {
        return true;
    }
    let first = value.split(',').next().unwrap_or_default().trim_matches(['"', '\'', '[', ']', ' ']);
    let first = match first.split_once("://") {
        Some((scheme, rest)) if !scheme.starts_with("http") => rest,
        _ => first,
    };
    let is_address = Address::parse(first, false).is_ok();
    !spelling::is_read(name) && (is_address || LOOK_ALIKES.iter().any(|known| spelling::resembles(name, known)))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn brokers(text: &str) -> Result<String, String> {
        let found = of(&Properties::of_text(text, Path::new("f")));
        found.map(|addresses| addresses.join(" ")).map_err(|problem| problem.to_string())
    }

    #[test]
    fn brokers_are_read_as_java_and_librdkafka_write_them() {
        for (text, expected) in [
            ("metadata.broker.list=a:1,b", "a:1 b:9092"),
            ("bootstrap.servers=a:1\nmetadata.broker.list=a:1", "a:1"),
            ("bootstrap.servers=SASL_SSL://a:1\nsecurity.protocol=sasl_ssl", "a:1"),
            ("bootstrap.servers=a:1\nconsumer.bootstrap.servers=b:2", "a:1"),
            ("bootstrap.servers=INTERNAL://a:1,PLAINTEXT://b:2\nsecurity.protocol=SSL", "a:1 b:2"),
            ("linger.ms=5\nschema.registry.url=http://registry:8081\nclient.id=a:1", ""),
        ] {
            assert_eq!(brokers(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_file_that_means_another_cluster_never_leads_to_the_default() {
        for text in [
            "bootstrap.server=a",
            "boostrap.servers=a",
            "KAFKA_BOOTSTRAP_SERVERS=a",
            "export BOOTSTRAP_SERVERS=a",
            "spring:\n  kafka:\n    bootstrap-servers:\n      - a",
            "{\"bootstrap.servers\": \"a\"}",
            "zookeeper.connect=a:2181",
            "advertised.listeners=PLAINTEXT://a:9092",
            "ssl.ca.location=C:\\\\certs\\\nbootstrap.servers=a:1",
        ] {
            assert!(brokers(text).expect_err(text).contains("seems to name brokers"), "{text}");
        }
        for (text, expected) in [
            ("bootstrap.servers=", "is empty"),
            ("[test]\nbootstrap.servers=a:1\n[live]\nmetadata.broker.list=b:1", "two different lists"),
            ("bootstrap.servers=SSL://a:1", "set security.protocol=SSL"),
            ("bootstrap.servers=a:1 # live", "remove quotes and comments"),
        ] {
            assert!(brokers(text).expect_err(text).contains(expected), "{text}");
        }
    }
}
