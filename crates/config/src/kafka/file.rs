//! Recognises and reads a `server.properties`. No message quotes a line, because any line may be part of a secret.

use std::path::Path;

use super::translation::{Properties, Property};
use super::{names, variables};
use crate::problem::{Code, Place, Problem};
use crate::settings::Origin;
use crate::{look_alike, properties};

/// Kafka has about 400 properties.
const PROPERTIES_MAX: usize = 2000;
const NAME_BYTES_MAX: usize = 200;
const LINE_FIX: &str = "write name=value, begin a comment with #, and end a line that continues with a backslash";

/// Tells a file of Kafka from a TOML file: by its extension, or else by its content.
pub(crate) fn is_properties(path: &Path) -> bool {
    match path.extension().map(|extension| extension.to_string_lossy().to_ascii_lowercase()).as_deref() {
        Some("toml") => false,
        Some("properties") => true,
        // A pipe can be read only once.
        _ => path.is_file() && properties::read(path).is_ok_and(|text| has_kafka_names(&text)),
    }
}

fn has_kafka_names(text: &str) -> bool {
    let lines = properties::parse(text);
    let is_of_kafka = |name: &str, value: &str| match name {
        "listeners" => !value.starts_with('['),
        _ => variables::is_variable(name) || (name.contains('.') && names::is_known(name)),
    };
    lines.iter().all(|(_, name, _)| !name.starts_with('['))
        && lines.iter().any(|(_, name, value)| is_of_kafka(name, value))
}

/// Returns the properties; none after an error.
pub(super) fn read(path: &Path, problems: &mut Vec<Problem>) -> Option<Properties> {
    let file = path.display().to_string();
    let unusable = |why: &str, fix: &str| {
        Problem::error(Code::Unreadable, format!("cannot use {file} as Kafka's server.properties")).why(why).fix(fix)
    };
    let text = properties::read(path).map_err(|(why, fix)| problems.push(unusable(&why, fix))).ok()?;
    let lines = properties::parse(&text);
    if lines.is_empty() || lines.len() > PROPERTIES_MAX {
        problems.push(unusable(&format!("the file has {} properties", lines.len()), "check the path"));
        return None;
    }
    let mut found = Properties::new();
    for (line, written, escaped) in lines {
        let name = match written.as_str() {
            name if variables::is_variable(name) => variables::property_name(name),
            name if name.starts_with("listener.name.") => names::dotted(name),
            name => name.to_owned(),
        };
        if let Some((what, fix)) = fault(&written, &name, &escaped) {
            problems.push(Problem::error(Code::Syntax, what).at(Place::Given(format!("{file}:{line}"))).fix(fix));
            return None;
        }
        let value = if variables::is_variable(&written) { escaped } else { properties::unescape(&escaped) };
        let origin = Origin::File { file: file.clone(), line };
        problems.extend(variables::insert(
            &mut found,
            name,
            Property { written, value: value.trim().to_owned(), origin },
        ));
    }
    if found.contains_key("bootstrap.servers") && !found.keys().any(|name| names::marks_broker(name)) {
        problems
            .push(unusable("it has the properties of a client", "give such a file to a command as --client-config"));
        return None;
    }
    Some(found)
}

/// Returns the cause and the fix for a line that Java would silently read as something else.
fn fault(written: &str, name: &str, escaped: &str) -> Option<(String, String)> {
    if let Some(found) = look_alike::first_in(written) {
        return Some((format!("the name of the property has {}", found.name), found.fix));
    }
    let is_name = written.len() <= NAME_BYTES_MAX
        && written.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        && (written.contains('.') || variables::is_variable(written) || ["listeners", "port"].contains(&written));
    let is_path = [".dir", ".dirs", ".location"].iter().any(|end| name.ends_with(*end));
    let backslashes = escaped.trim_end().bytes().rev().take_while(|byte| *byte == b'\\').count();
    let (what, fix) = if written.starts_with("```") {
        ("the line is a Markdown code fence, copied from a chat or web page", "remove the lines that begin with ```")
    } else if written.starts_with('[') {
        ("the line opens a table, and a properties file has none", "remove it; the name of a TOML file ends in .toml")
    } else if !is_name || written.ends_with("LoginModule") {
        ("the line does not begin with the name of one of Kafka's properties", LINE_FIX)
    } else if backslashes % 2 == 1 {
        ("a space follows the backslash, so the line does not continue", "remove the spaces at the end of the line")
    } else if is_path && properties::has_stray_backslash(escaped) {
        ("the path has backslashes, which a properties file drops", "write the path with forward slashes")
    } else {
        return None;
    };
    Some((what.to_owned(), fix.to_owned()))
}
