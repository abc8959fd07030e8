//! The types of values, and their parsers: sizes and times with their units, addresses with their port.

use std::fmt;
use std::num::IntErrorKind;

use chronik_state::access::acl::ALL_PRINCIPALS;
use chronik_units::quantity::{self, QuantityError, SIZE_UNITS, TIME_UNITS, bytes_text, duration_text};

use crate::look_alike;
use crate::problem::{Code, without_login};

/// The value of a [`Kind::Delay`] that disables its action.
const NEVER: &str = "never";
const EXAMPLE_ADDRESS: &str = "broker.example.com:9092";
/// The other values of a [`Kind::Delay`].
const DELAY: Kind = Kind::Duration { min_ms: 1000, max_ms: 365 * 86_400_000 };

/// The type and bounds of a value. Its text form is the same in the file, in a variable and in a flag.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Path,
    Text,
    /// One or more texts: a list in the file, or with commas between them. [`Value::items`] reads both.
    Texts,
    Boolean,
    /// A whole number. `unit` is empty, or what Kafka counts in under this name.
    Integer {
        min: i64,
        max: i64,
        unit: &'static str,
    },
    /// A number that can have a fraction.
    Number {
        min: f64,
        max: f64,
    },
    /// A size with its unit: `"64MiB"`.
    Bytes {
        min: u64,
        max: u64,
    },
    /// A time with its unit: `"10s"`.
    Duration {
        min_ms: u64,
        max_ms: u64,
    },
    /// The time after which something happens, or `"never"`.
    Delay,
    Choice(&'static [&'static str]),
    /// One or more of these words, separated by commas.
    Choices(&'static [&'static str]),
    /// `User:NAME`: a list in the file, or a text with semicolons between them.
    Principals,
    /// `host:port`; flags and short variables may leave out the port.
    Address,
    /// Several of them: a list in the file, with commas between them elsewhere.
    Addresses,
    /// Words: a list in the file, with commas between them elsewhere.
    Names,
}

/// A parsed value that is within its bounds.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Text(String),
    Boolean(bool),
    Integer(i64),
    Bytes(u64),
    Duration { ms: u64 },
    Address(Address),
    Addresses(Vec<Address>),
    Names(Vec<String>),
}

impl Value {
    /// Returns the items of a [`Kind::Texts`]. A text is split at its commas if `is_item` accepts each part.
    pub(crate) fn items(&self, is_item: fn(&str) -> bool) -> Vec<String> {
        match self {
            Value::Names(items) => items.clone(),
            Value::Text(text) if listed(text).all(is_item) => listed(text).map(str::to_owned).collect(),
            other => vec![other.to_string()],
        }
    }
}

/// A host, a port, or both. A missing part comes from the source with the next lower precedence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub host: Option<String>,
    pub port: Option<u16>,
}

/// The error for a text that is not a value of its [`Kind`].
#[derive(Debug, PartialEq)]
pub struct ValueError {
    pub(crate) reason: Reason,
    /// The expected and the found value, as one sentence.
    pub what: String,
    /// The advice for a valid value.
    pub fix: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Type,
    Unit,
    Range,
    Syntax,
}

impl ValueError {
    /// Gives the example of an address the usual port of the key with this name.
    pub fn for_key(self, name: &str) -> ValueError {
        let example = match name {
            "raft" | "raft_addr" | "join" => "node1.example.com:5001",
            "wal" | "wal_addr" | "followers" | "receiver" => "node1.example.com:9291",
            "http" | "search_api" => "127.0.0.1:6092",
            "metrics" => "127.0.0.1:13092",
            "schema_registry" => "127.0.0.1:8081",
            "dns_server" => "10.96.0.10:53",
            _ => return self,
        };
        ValueError { fix: self.fix.replace(EXAMPLE_ADDRESS, example), ..self }
    }
}

impl Reason {
    pub(crate) fn code(self) -> Code {
        match self {
            Reason::Type => Code::WrongType,
            Reason::Unit => Code::MissingUnit,
            Reason::Range => Code::OutOfRange,
            Reason::Syntax => Code::Malformed,
        }
    }
}

impl Kind {
    /// Reads `text`. `port_optional` is for flags and short variables, where `host` alone will do.
    pub fn parse(self, text: &str, port_optional: bool) -> Result<Value, ValueError> {
        let is_path = matches!(self, Kind::Path | Kind::Text | Kind::Texts);
        // Inside of a path anything may stand; at its ends such a character would make it another path that looks the same.
        let ends = || text.chars().next().into_iter().chain(text.chars().next_back()).find_map(look_alike::of);
        let parsed = self.parse_plain(text, port_optional);
        let found = if is_path { ends() } else { parsed.as_ref().err().and_then(|_| look_alike::first_in(text)) };
        match found {
            None => parsed,
            Some(found) => Err(mismatch(Reason::Syntax, format!("`{text}` has {} in it", found.name), found.fix)),
        }
    }

    fn parse_plain(self, text: &str, port_optional: bool) -> Result<Value, ValueError> {
        match self {
            Kind::Path if text.contains('\0') => Err(mismatch(
                Reason::Syntax,
                "a path cannot contain the character NUL".to_owned(),
                "remove the NUL character from the path".to_owned(),
            )),
            Kind::Path | Kind::Text | Kind::Texts => Ok(Value::Text(text.to_owned())),
            Kind::Boolean => parse_boolean(text),
            Kind::Integer { .. } => match text.parse() {
                Ok(number) => self.integer(number),
                Err(error) => match error.kind() {
                    IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => Err(self.outside(text)),
                    _ => Err(mismatch(
                        Reason::Type,
                        format!("expected a whole number, found `{text}`"),
                        "write digits only".to_owned(),
                    )),
                },
            },
            Kind::Bytes { min, max } => parse_bytes(text, min, max),
            Kind::Duration { min_ms, max_ms } => parse_duration(text, min_ms, max_ms),
            Kind::Delay if text == NEVER => Ok(Value::Text(NEVER.to_owned())),
            Kind::Delay => DELAY
                .parse_plain(text, false)
                .map_err(|wrong| ValueError { fix: format!("{}\nto disable it, write \"{NEVER}\"", wrong.fix), ..wrong }),
            Kind::Choice(choices) => parse_choice(text, choices),
            Kind::Choices(choices) => {
                text.split(',').try_for_each(|item| parse_choice(item.trim(), choices).map(drop))?;
                Ok(Value::Text(text.to_owned()))
            }
            Kind::Number { min, max } => match text.parse::<f64>() {
                Ok(number) if (min..=max).contains(&number) => Ok(Value::Text(text.to_owned())),
                parsed => Err(mismatch(
                    if parsed.is_ok() { Reason::Range } else { Reason::Type },
                    format!("expected a {}, found `{text}`", self.describe()),
                    "write a number in that range, with a point before its fraction".to_owned(),
                )),
            },
            Kind::Address => Address::parse(text, port_optional).map(Value::Address),
            Kind::Principals => principals(text),
            Kind::Addresses => Kind::addresses(listed(text)),
            Kind::Names => Ok(Value::Names(listed(text).map(str::to_owned).collect())),
        }
    }

    /// Reads each of `texts` as an address.
    pub(crate) fn addresses<'a>(texts: impl Iterator<Item = &'a str>) -> Result<Value, ValueError> {
        texts.map(|text| Address::parse(text, false)).collect::<Result<_, _>>().map(Value::Addresses)
    }

    /// Accepts `number` when it is within the bounds of an integer key.
    pub(crate) fn integer(self, number: i64) -> Result<Value, ValueError> {
        match self {
            Kind::Integer { min, max, .. } if (min..=max).contains(&number) => Ok(Value::Integer(number)),
            _ => Err(self.outside(&number.to_string())),
        }
    }

    /// What is wrong with a number that an integer key does not accept, however large it is.
    pub(crate) fn outside(self, number: &str) -> ValueError {
        let Kind::Integer { min, max, .. } = self else { unreachable!("only integer keys hold whole numbers") };
        mismatch(
            Reason::Range,
            format!("{number} is outside the range of this key"),
            format!("give a number from {min} to {max}"),
        )
    }

    /// Describes the kind in words, for errors and for the reference page.
    pub fn describe(self) -> String {
        match self {
            Kind::Path => "path".to_owned(),
            Kind::Text => "text".to_owned(),
            Kind::Boolean => "true or false".to_owned(),
            Kind::Integer { unit: "", .. } => "whole number".to_owned(),
            Kind::Integer { unit, .. } => format!("whole number, {unit}"),
            Kind::Bytes { .. } => "size with its unit".to_owned(),
            Kind::Duration { .. } => "time with its unit".to_owned(),
            Kind::Delay => format!("\"{NEVER}\" or time with its unit"),
            Kind::Choice(choices) => {
                let quoted: Vec<_> = choices.iter().map(|choice| format!("\"{choice}\"")).collect();
                match quoted.split_last().expect("there is a choice") {
                    (only, []) => only.clone(),
                    (last, others) => format!("{} or {last}", others.join(", ")),
                }
            }
            Kind::Choices(choices) => format!("{}, or several with commas", Kind::Choice(choices).describe()),
            Kind::Number { min, max: f64::MAX } => format!("number of at least {min}"),
            Kind::Number { min, max } => format!("number from {min} to {max}"),
            Kind::Address => "host:port".to_owned(),
            Kind::Principals => "list of User:NAME".to_owned(),
            Kind::Addresses => "list of host:port".to_owned(),
            Kind::Texts => "text, or several as a list or with commas".to_owned(),
            Kind::Names => "list of names".to_owned(),
        }
    }

    /// The bounds in words for the reference page, empty when there are none worth telling.
    #[cfg(test)]
    pub(crate) fn bounds(self) -> String {
        match self {
            Kind::Integer { min, max: i64::MAX, .. } => format!("from {min}"),
            Kind::Integer { min, max, .. } => format!("{min} to {max}"),
            Kind::Bytes { min, max } => format!("{} to {}", bytes_text(min), bytes_text(max)),
            Kind::Duration { min_ms, max_ms } => format!("{} to {}", duration_text(min_ms), duration_text(max_ms)),
            Kind::Delay => DELAY.bounds(),
            _ => String::new(),
        }
    }
}

/// The items of a list with commas between them. One may stand behind the last, as people leave it when they take a line away.
pub(crate) fn listed(text: &str) -> impl Iterator<Item = &str> {
    let text = text.trim();
    text.strip_suffix(',').unwrap_or(text).split(',').map(str::trim)
}

impl Value {
    /// Returns the value as it is written in a file.
    pub fn as_toml(&self) -> String {
        match self {
            Value::Boolean(_) | Value::Integer(_) => self.to_string(),
            Value::Addresses(addresses) => {
                let quoted = addresses.iter().map(|address| toml::Value::String(address.to_string()));
                toml::Value::Array(quoted.collect()).to_string()
            }
            Value::Names(names) => toml::Value::from(names.clone()).to_string(),
            _ => toml::Value::String(self.to_string()).to_string(),
        }
    }

    /// Whether both say something about the same: all values but addresses of which each has another part.
    pub(crate) fn overlaps(&self, other: &Value) -> bool {
        match (self, other) {
            (Value::Address(a), Value::Address(b)) => {
                (a.host.is_some() && b.host.is_some()) || (a.port.is_some() && b.port.is_some())
            }
            _ => true,
        }
    }
}

impl Address {
    /// Reads `host:port`, `[v6]:port`, or a host alone where `port_optional`.
    pub fn parse(text: &str, port_optional: bool) -> Result<Address, ValueError> {
        let form = if port_optional { "host or host:port" } else { "host:port" };
        let complain = |what: String| {
            Err(mismatch(Reason::Syntax, what, format!("write it as {form}, for example `{EXAMPLE_ADDRESS}`")))
        };
        if let Some((scheme, _)) = text.split_once("://") {
            let what = format!("`{}` is a URL, not an address", without_login(text));
            let mut fix = format!("remove `{scheme}://`, and write it as {form}");
            if ["SSL", "SASL_SSL", "SASL_PLAINTEXT"].contains(&scheme.to_ascii_uppercase().as_str()) {
                fix += &format!("\nset {scheme} as `protocol` of the listener, or for a link as security.protocol in its `client_config`");
            }
            return Err(mismatch(Reason::Syntax, what, fix));
        }
        let (host, port) = match split_host(text) {
            Ok(parts) => parts,
            Err(what) => return complain(what),
        };
        if host.is_empty() {
            return complain(format!("`{text}` has no host"));
        }
        if !is_host(host) {
            return complain(format!("`{}` is not a host name", host.escape_debug()));
        }
        let port = match port {
            None if port_optional => None,
            None => return complain(format!("`{text}` has no port")),
            Some(digits) => match digits.parse::<u16>() {
                Ok(port) => Some(port),
                Err(_) => return complain(format!("`{digits}` is not a port (0 to 65535)")),
            },
        };
        Ok(Address { host: Some(host.to_owned()), port })
    }

    /// This address, with the parts it leaves out taken from `below`.
    pub(crate) fn over(self, below: &Address) -> Address {
        Address { host: self.host.or_else(|| below.host.clone()), port: self.port.or(below.port) }
    }
}

/// A name as resolvers take it (what has other letters has a form in ASCII, too), an IPv6 address, perhaps with its zone, or the star that
/// some write for all of them: those who need to connect refuse it with better words.
fn is_host(host: &str) -> bool {
    let is_part_of_name = |letter: u8| letter.is_ascii_alphanumeric() || b"-_.".contains(&letter);
    match host.contains(':') {
        true => host.split('%').next().is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok()) && host.is_ascii(),
        false => host == "*" || host.bytes().all(is_part_of_name),
    }
}

/// Splits an address into host and port; the brackets of an IPv6 host are taken off.
fn split_host(text: &str) -> Result<(&str, Option<&str>), String> {
    if let Some(rest) = text.strip_prefix('[') {
        let Some((host, after)) = rest.split_once(']') else {
            return Err(format!("`{text}` has an opening bracket without a closing one"));
        };
        return match after {
            "" => Ok((host, None)),
            _ => match after.strip_prefix(':') {
                Some(port) => Ok((host, Some(port))),
                None => Err(format!("`{after}` after the bracket is not a port")),
            },
        };
    }
    match text.matches(':').count() {
        0 => Ok((text, None)),
        1 => Ok(text.split_once(':').map(|(host, port)| (host, Some(port))).expect("one colon")),
        _ if text.parse::<std::net::Ipv6Addr>().is_ok() => Ok((text, None)),
        _ => Err(format!("`{text}` has more than one colon; write an IPv6 host in brackets")),
    }
}

fn parse_boolean(text: &str) -> Result<Value, ValueError> {
    match text {
        "true" => Ok(Value::Boolean(true)),
        "false" => Ok(Value::Boolean(false)),
        _ => Err(mismatch(
            Reason::Type,
            format!("expected true or false, found `{text}`"),
            "write true or false".to_owned(),
        )),
    }
}

fn parse_choice(text: &str, choices: &[&str]) -> Result<Value, ValueError> {
    if choices.contains(&text) {
        return Ok(Value::Text(text.to_owned()));
    }
    Err(mismatch(
        Reason::Range,
        format!("`{text}` is not one of {}", choices.join(", ")),
        match chronik_units::suggest::closest(text, choices.iter().copied()) {
            Some(choice) => format!("did you mean `{choice}`?"),
            None => format!("write one of {}", choices.join(", ")),
        },
    ))
}

fn parse_bytes(text: &str, min: u64, max: u64) -> Result<Value, ValueError> {
    let bytes = parse_unit(text, SIZE_UNITS, "size", "64MiB")?;
    if (min..=max).contains(&bytes) {
        return Ok(Value::Bytes(bytes));
    }
    Err(out_of_range(text, &bytes_text(min), &bytes_text(max)))
}

fn parse_duration(text: &str, min_ms: u64, max_ms: u64) -> Result<Value, ValueError> {
    let ms = parse_unit(text, TIME_UNITS, "time", "10s")?;
    if (min_ms..=max_ms).contains(&ms) {
        return Ok(Value::Duration { ms });
    }
    Err(out_of_range(text, &duration_text(min_ms), &duration_text(max_ms)))
}

fn out_of_range(text: &str, min: &str, max: &str) -> ValueError {
    mismatch(
        Reason::Range,
        format!("{text} is outside the range of this key"),
        format!("give a value from {min} to {max}"),
    )
}

fn parse_unit(text: &str, units: &[(&str, u64)], noun: &str, example: &str) -> Result<u64, ValueError> {
    let names = units.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let accepted = format!("one of the units {names}, for example \"{example}\"");
    quantity::parse(text, units).map_err(|error| match error {
        QuantityError::NoNumber => {
            let fix = format!("write a whole number and {accepted}");
            mismatch(Reason::Type, format!("expected a {noun}, found `{text}`"), fix)
        }
        QuantityError::NoUnit => mismatch(Reason::Unit, format!("`{text}` has no unit"), format!("add {accepted}")),
        QuantityError::UnknownUnit { digits, unit } => {
            let fix = match quantity::similar_unit(unit, units) {
                Some(name) => format!("did you mean \"{digits}{name}\"?"),
                None => format!("use {accepted}"),
            };
            mismatch(Reason::Unit, format!("`{unit}` is not a unit of {noun}"), fix)
        }
        QuantityError::TooLarge => {
            mismatch(Reason::Range, format!("{text} is too large"), "give a smaller value".to_owned())
        }
    })
}

fn mismatch(reason: Reason, what: String, fix: String) -> ValueError {
    ValueError { reason, what, fix }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => f.write_str(text),
            Value::Boolean(flag) => write!(f, "{flag}"),
            Value::Integer(number) => write!(f, "{number}"),
            Value::Bytes(bytes) => f.write_str(&bytes_text(*bytes)),
            Value::Duration { ms } => f.write_str(&duration_text(*ms)),
            Value::Address(address) => write!(f, "{address}"),
            Value::Names(names) => f.write_str(&names.join(",")),
            Value::Addresses(addresses) => {
                f.write_str(&addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(","))
            }
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.as_deref() {
            Some(host) if host.contains(':') => write!(f, "[{host}]")?,
            Some(host) => f.write_str(host)?,
            None => {}
        }
        match self.port {
            Some(port) => write!(f, ":{port}"),
            None => Ok(()),
        }
    }
}

/// Reads principals with `;` between them. The name from a certificate can contain commas.
fn principals(text: &str) -> Result<Value, ValueError> {
    let listed: Vec<&str> = text.split(';').map(str::trim).filter(|principal| !principal.is_empty()).collect();
    let is_one_user = |principal: &str| {
        principal != ALL_PRINCIPALS
            && principal.strip_prefix("User:").is_some_and(|name| !name.is_empty() && !name.contains("User:"))
    };
    match listed.iter().find(|principal| !is_one_user(principal)) {
        None => Ok(Value::Text(listed.join(";"))),
        Some(invalid) => Err(ValueError {
            reason: Reason::Syntax,
            what: format!("`{invalid}` is not the principal of one user"),
            fix: "write User:NAME; give several as a list, or with `;` between them".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: Kind = Kind::Bytes { min: 1 << 10, max: 1 << 40 };
    const TIME: Kind = Kind::Duration { min_ms: 1, max_ms: 86_400_000 };

    #[test]
    fn units_are_read_and_written_back_in_the_largest_that_fits() {
        for (kind, text, shown) in
            [(SIZE, "64MiB", "64MiB"), (SIZE, "1024 KiB", "1MiB"), (TIME, "90s", "90s"), (TIME, "3600s", "1h")]
        {
            assert_eq!(kind.parse(text, false).unwrap().to_string(), shown);
        }
    }

    #[test]
    fn a_wrong_unit_is_refused_with_the_right_one() {
        let refused = |kind: Kind, text| kind.parse(text, false).unwrap_err();
        assert_eq!(refused(SIZE, "64MB").fix, "did you mean \"64MiB\"?");
        assert_eq!(refused(TIME, "10sec").fix, "did you mean \"10s\"?");
        assert_eq!(refused(TIME, "10").reason, Reason::Unit);
        assert_eq!(refused(TIME, "soon").reason, Reason::Type);
        assert_eq!(refused(TIME, "2d").reason, Reason::Range);
        assert_eq!(refused(SIZE, "99999999999TiB").reason, Reason::Range);
    }

    #[test]
    fn addresses_have_a_host_and_a_port() {
        let full = |text| Address::parse(text, false);
        assert_eq!(full("[::1]:9092").unwrap().to_string(), "[::1]:9092");
        assert_eq!(full("broker:9092").unwrap().to_string(), "broker:9092");
        for text in
            ["broker", ":9092", "9092:", "a:b:c", "http://broker:9092", "broker:70000", "[::1", "[::1]9092", "a b:1"]
        {
            assert!(full(text).is_err(), "{text} must be refused");
        }
        assert_eq!(Address::parse("::1", true).unwrap(), Address { host: Some("::1".to_owned()), port: None });
    }

    #[test]
    fn a_partial_address_is_completed_from_below() {
        let below = Address::parse("0.0.0.0:9192", false).unwrap();
        assert_eq!(Address::parse("127.0.0.1", true).unwrap().over(&below).to_string(), "127.0.0.1:9192");
        assert_eq!(Address { host: None, port: Some(1) }.over(&below).to_string(), "0.0.0.0:1");
    }
}
