//! The names of client properties: librdkafka's for Java's, and warnings about lines that would not have their effect.

use std::path::Path;

use chronik_config::{Code, Problem};
use chronik_units::suggest::distance;

use super::Properties;
use super::brokers::BOOTSTRAP_SERVERS;
use super::security::PROTOCOL;
use crate::text::escaped;

/// The properties that commands read, beside those that begin with one of [`PREFIXES`].
const READ: [&str; 9] = [
    BOOTSTRAP_SERVERS,
    PROTOCOL,
    "acks",
    "client.id",
    "compression.type",
    "default.api.timeout.ms",
    "isolation.level",
    "request.timeout.ms",
    "socket.connection.setup.timeout.ms",
];
const PREFIXES: [&str; 3] = ["ssl.", "sasl.", "https.ca."];

/// Returns Java's name for a name of librdkafka. kcat writes `topic.` before the properties of topics.
pub(super) fn canonical(name: &str) -> &str {
    match (name, name.strip_prefix("topic.").unwrap_or(name)) {
        ("metadata.broker.list", _) => BOOTSTRAP_SERVERS,
        (_, "acks" | "request.required.acks") => "acks",
        (_, "compression.type" | "compression.codec") => "compression.type",
        _ => name,
    }
}

pub(super) fn is_read(name: &str) -> bool {
    READ.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether `written` is `name` with a typing error, a prefix, or other separators: `KAFKA_SECURITY_PROTOCOL`.
pub(super) fn resembles(written: &str, name: &str) -> bool {
    let letters = |text: &str| text.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "");
    let (written, name) = (letters(written), letters(name));
    written.ends_with(&name) || distance(&written, &name) <= name.len() / 7
}

/// Files of applications have many properties that no command reads; those pass without a warning.
pub(super) fn warnings(properties: &Properties) -> Vec<Problem> {
    let warning = |name: &str| {
        let problem = if is_read(name) { doubt(properties, name) } else { unread(properties, name) };
        Some(properties.at(name, problem?))
    };
    properties.names().filter_map(warning).collect()
}

/// A failed export leaves an empty file. `/dev/null` is meant to be empty.
pub(super) fn empty_file(properties: &Properties, file: Option<&Path>) -> Option<Problem> {
    let file = file.filter(|file| file.is_file() && properties.names().next().is_none())?;
    let problem = Problem::warning(Code::EmptyValue, format!("{} has no client properties", file.display()));
    Some(problem.fix("check the file: the command uses its defaults instead"))
}

fn unread(properties: &Properties, name: &str) -> Option<Problem> {
    let meant = READ.into_iter().find(|known| properties.place(known).is_none() && resembles(name, known));
    let fix = match meant {
        // The choice of the brokers has its own error.
        Some(BOOTSTRAP_SERVERS) => return None,
        Some(meant) => format!("did you mean `{meant}`?"),
        None if properties.is_argument(name) => "remove it; --help lists the options of the command".to_owned(),
        None => return None,
    };
    Some(Problem::warning(Code::UnknownKey, format!("the property `{}` has no effect", escaped(name))).fix(fix))
}

fn doubt(properties: &Properties, name: &str) -> Option<Problem> {
    let value = properties.value(name).unwrap_or_default();
    let is_quoted =
        value.len() > 1 && ['"', '\''].iter().any(|quote| value.starts_with(*quote) && value.ends_with(*quote));
    let shown = escaped(name);
    if let Some(earlier) = properties.replaced(name).filter(|_| name != BOOTSTRAP_SERVERS) {
        let problem = Problem::warning(Code::GivenTwice, format!("{shown} has two values; the last one applies"));
        Some(problem.at(earlier.clone()).fix("remove one of the lines"))
    } else if properties.has_stray_backslash(name) {
        let problem = Problem::warning(Code::Malformed, format!("a backslash in the value of {shown} is dropped"));
        Some(problem.fix("write it twice: the file has the syntax of Java's properties"))
    } else {
        let problem =
            Problem::warning(Code::Malformed, format!("the quotes around the value of {shown} are part of it"));
        is_quoted.then(|| problem.fix("remove them, unless they belong to the value"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Properties {
        Properties::of_text(text, Path::new("f"))
    }

    #[test]
    fn the_names_of_librdkafka_and_kcat_are_read() {
        let properties = of("topic.request.required.acks=1\ncompression.codec=zstd\n");
        assert_eq!([properties.value("acks"), properties.value("compression.type")], [Some("1"), Some("zstd")]);
    }

    #[test]
    fn a_line_without_its_effect_gets_a_warning() {
        for (text, expected) in [
            ("SECURITY_PROTOCOL=SSL", "did you mean `security.protocol`?"),
            ("isolaton.level=read_uncommitted", "did you mean `isolation.level`?"),
            ("acks=1\nrequest.required.acks=0", "has two values"),
            (r"sasl.password=a\bc", "a backslash"),
            ("sasl.password=\"abc\"", "the quotes"),
        ] {
            let said: Vec<String> = warnings(&of(text)).iter().map(Problem::to_string).collect();
            assert!(said.len() == 1 && said[0].contains(expected), "{text}: {said:?}");
        }
        let ordinary = "session.timeout.ms=1\nclient.rack=a\nacks=1\nacks=1\nproducer.acks=0\nsasl.password=a\\\\b\\:c";
        assert!(warnings(&of(ordinary)).is_empty());
        assert_eq!(warnings(&Properties::read(None, &["group.id=g".to_owned()]).expect("sound")).len(), 1);
    }
}
