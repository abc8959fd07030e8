//! From Kafka's properties to the settings of a connection.

use std::time::Duration;

use chronik_client::Settings;
use chronik_config::{Code, Kind, Problem, Value};

use super::{Properties, security};

const TIMEOUT_MAX_MS: u64 = 24 * 3600 * 1000;

/// Settings of a connection, without addresses.
pub(super) fn of(properties: &Properties) -> Result<Settings, Vec<Problem>> {
    let mut settings = Settings::new(Vec::<String>::new());
    settings.security = security::of(properties).map_err(|problem| vec![problem])?;
    settings.client_id = properties.value("client.id").unwrap_or("chronik-server").to_owned();
    let times = [
        ("default.api.timeout.ms", &mut settings.total_timeout),
        ("request.timeout.ms", &mut settings.request_timeout),
        ("socket.connection.setup.timeout.ms", &mut settings.connect_timeout),
    ];
    for (name, time) in times {
        if let Some(value) = properties.value(name) {
            *time = milliseconds(name, value, properties).map_err(|problem| vec![problem])?;
        }
    }
    Ok(settings)
}

/// Applications write the highest integer for "no limit"; a command then waits a day.
fn milliseconds(name: &str, value: &str, properties: &Properties) -> Result<Duration, Problem> {
    let number = value.parse::<u64>().ok().filter(|ms| *ms > 0).map(|ms| ms.min(TIMEOUT_MAX_MS));
    number.map(Duration::from_millis).ok_or_else(|| {
        let what = format!("`{}` is not a value of {name}", value.escape_debug());
        let problem = Problem::error(Code::OutOfRange, what);
        properties.at(name, problem.fix(format!("write milliseconds from 1 to {TIMEOUT_MAX_MS}")))
    })
}

/// A time with its unit, as an argument.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    match (Kind::Duration { min_ms: 1, max_ms: TIMEOUT_MAX_MS }).parse(text, false) {
        Ok(Value::Duration { ms }) => Ok(Duration::from_millis(ms)),
        Ok(_) => Err("not a time".to_owned()),
        Err(mismatch) => Err(format!("{}: {}", mismatch.what, mismatch.fix)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(properties: &[&str]) -> Result<Settings, Vec<Problem>> {
        let given: Vec<String> = properties.iter().map(|text| (*text).to_owned()).collect();
        of(&Properties::read(None, &given).expect("sound"))
    }

    #[test]
    fn kafkas_names_set_the_connection() {
        let settings = given(&["client.id=tool", "request.timeout.ms=1500", "security.protocol=plaintext"]);
        let settings = settings.expect("sound");
        assert_eq!((settings.client_id.as_str(), settings.request_timeout), ("tool", Duration::from_millis(1500)));
    }

    #[test]
    fn a_misspelled_protocol_is_named() {
        let text = given(&["security.protocol=PLAINTXT"]).expect_err("refused")[0].to_string();
        assert!(text.contains("did you mean `PLAINTEXT`?"), "{text}");
    }

    #[test]
    fn a_timeout_that_is_no_number_is_named() {
        let text = given(&["request.timeout.ms=30s"]).expect_err("refused")[0].to_string();
        assert!(
            text.contains("`30s` is not a value of request.timeout.ms") && text.contains("-X request.timeout.ms"),
            "{text}"
        );
    }

    #[test]
    fn the_highest_timeout_of_java_is_accepted() {
        let settings = given(&["request.timeout.ms=2147483647"]).expect("sound");
        assert_eq!(settings.request_timeout, Duration::from_millis(TIMEOUT_MAX_MS));
    }
}
