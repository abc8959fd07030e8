//! The users of `sasl.users_file`: one `NAME=PASSWORD` in each line.

use std::collections::BTreeMap;
use std::path::Path;

use chronik_security::Secret;

use crate::problem::{Code, Problem};
use crate::properties;
use crate::schema::security::USERS_FILE;
use crate::settings::{Settings, text};

/// The first login hashes the passwords of all of them.
const USERS_MAX: usize = 256;

/// Returns the passwords of `sasl.users_file` by the names of their users.
///
/// # Errors
/// The file is unreadable or malformed.
pub fn configured_users(settings: &Settings) -> Result<BTreeMap<String, Secret>, Problem> {
    let Some(path) = text(settings, &USERS_FILE) else { return Ok(BTreeMap::new()) };
    let users = match settings.inline_secret(Path::new(&path)) {
        Some(inline) => parse(inline.expose()),
        None => properties::read(Path::new(&path)).and_then(|text| parse(&text)),
    };
    users.map_err(|(why, fix)| {
        Problem::error(Code::Unreadable, format!("cannot use the users in {path}")).why(why).fix(fix)
    })
}

/// Returns the line of a user; none if it would be read as something else.
pub(crate) fn line(name: &str, password: &str) -> Option<String> {
    let line = format!("{name}={password}\n");
    (parse(&line).ok()?.get(name)?.expose() == password).then_some(line)
}

fn parse(text: &str) -> Result<BTreeMap<String, Secret>, (String, &'static str)> {
    const FIX: &str = "write one line NAME=PASSWORD for each user";
    let mut users = BTreeMap::new();
    for (number, line) in
        (1..).zip(text.lines().map(str::trim)).filter(|(_, it)| !it.is_empty() && !it.starts_with('#'))
    {
        let (name, password) = line.split_once('=').unwrap_or_default();
        if name.is_empty() || password.is_empty() {
            return Err((format!("line {number} lacks a name or a password"), FIX));
        }
        if users.insert(name.trim().to_owned(), Secret::new(password.trim())).is_some() {
            return Err((format!("line {number} repeats a user"), FIX));
        }
        if users.len() > USERS_MAX {
            return Err((
                format!("there are more than {USERS_MAX} users"),
                "store users in the cluster: chronik-server user",
            ));
        }
    }
    Ok(users)
}
