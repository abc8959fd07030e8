//! Variables and flags of earlier servers: honoured with a warning, or refused with the right name.

use std::path::PathBuf;

use crate::consequences::LAYOUT;
use crate::foreign::{Fate, OldName, Part};
use crate::layer::Layer;
use crate::problem::{Code, Place, Problem};
use crate::raft_peers;
use crate::schema::{self, Key};
use crate::settings::{Assignment, Origin};
use crate::value::{Address, Kind, Value};

/// Where a warning about an old name sends its reader.
pub(crate) const READ_ON: &str = "this name comes from earlier versions; docs/operate/configuration.md, \"Old names\", lists all of them";

/// How an old name was given, and so how it is spoken of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum By {
    Flag,
    Variable,
}

/// Carries out the fate of `old`.
pub(crate) fn apply(layer: &mut Layer, old: &OldName, by: By, value: &str) {
    let name = old.name;
    let place = by.place(name, value);
    match old.fate {
        Fate::Sets(path, part, replacement) | Fate::SetsQuietly(path, part, replacement) => {
            let key = schema::find(path).expect("old names set keys that exist");
            match part_of(key, part, value) {
                Ok(value) => {
                    layer.assignments.push(Assignment { key, value, origin: by.origin(name) });
                    separate_search_port(&mut layer.assignments);
                    if matches!(old.fate, Fate::Sets(..)) {
                        layer.problems.push(still_works(name, place, &format!("{} {replacement} instead", by.verb())));
                    }
                }
                Err(problem) => layer.reject(key, Problem {
                    what: format!("{name}: {}", problem.what),
                    ..problem.at(place).fix(format!("{} {replacement} instead", by.verb()))
                }),
            }
        }
        Fate::NamesFile(replacement) => {
            layer.config = Some(PathBuf::from(value));
            layer.problems.push(still_works(name, place, &format!("{} {replacement} instead", by.verb())));
        }
        Fate::RaftPeers(replacement) => match raft_peers::parse(value, place.clone(), by.origin(name)) {
            Ok(listed) => {
                layer.raft_peers = Some(listed);
                layer.problems.push(still_works(name, place, &format!("{} {replacement} instead", by.verb())));
            }
            Err(what) => layer.reject(
                LAYOUT,
                Problem::error(Code::Malformed, format!("{name}: {what}"))
                    .at(place)
                    .fix(format!("{} {replacement} instead", by.verb())),
            ),
        },
        Fate::Needless(why) => layer.problems.push(needless(name, place, by, why)),
        Fate::Switch(why) => {
            let is_on = match value.trim().to_ascii_lowercase().as_str() {
                "true" | "1" | "yes" | "on" => true,
                "false" | "0" | "no" | "off" => false,
                _ => {
                    let problem = Problem::error(Code::WrongType, format!("{name}: expected true or false, found `{value}`"));
                    return layer.problems.push(problem.at(place).fix(format!("{} {name}", by.verb_of_removal())));
                }
            };
            if !is_on {
                layer.cluster_off = Some(place.clone());
            }
            layer.problems.push(needless(name, place, by, why));
        }
        Fate::Removed(why) => layer.problems.push(
            Problem::error(Code::OldNameRefused, format!("{name} is not supported"))
                .at(place)
                .why(why)
                .fix(format!("{} {name}", by.verb_of_removal())),
        ),
        Fate::Refused(fix) => layer.problems.push(
            Problem::error(Code::OldNameRefused, format!("{name} is no longer supported"))
                .at(place)
                .why("the server stops here, because the setting would silently have no effect")
                .fix(fix),
        ),
    }
}

/// Alone, the old port for search is the HTTP port. Beside another port for administration, it serves only searches.
fn separate_search_port(assignments: &mut Vec<Assignment>) {
    let position = |names: [&str; 2]| assignments.iter().position(|it| names.contains(&it.origin.name().as_str()));
    let admin = position(["--admin-port", "CHRONIK_ADMIN_PORT"]);
    let Some((admin, search)) = admin.zip(position(["--search-port", "CHRONIK_SEARCH_PORT"])) else { return };
    if assignments[admin].value == assignments[search].value {
        assignments.remove(search);
    } else {
        assignments[search].key = &schema::api::LISTEN_SEARCH;
    }
}

fn needless(name: &str, place: Place, by: By, why: &str) -> Problem {
    Problem::warning(Code::OldName, format!("{name} is an old name and no longer has an effect"))
        .at(place)
        .why(why)
        .fix(format!("{} {name}", by.verb_of_removal()))
}

fn still_works(name: &str, place: Place, fix: &str) -> Problem {
    Problem::warning(Code::OldName, format!("{name} is an old name; it still works")).at(place).why(READ_ON).fix(fix)
}

impl By {
    fn place(self, name: &str, value: &str) -> Place {
        match self {
            By::Flag => Place::flag(name, value),
            By::Variable => Place::variable(name, value),
        }
    }

    fn origin(self, name: &str) -> Origin {
        match self {
            By::Flag => Origin::Flag(name.to_owned()),
            By::Variable => Origin::Variable(name.to_owned()),
        }
    }

    fn verb(self) -> &'static str {
        match self {
            By::Flag => "use",
            By::Variable => "set",
        }
    }

    fn verb_of_removal(self) -> &'static str {
        match self {
            By::Flag => "remove",
            By::Variable => "unset",
        }
    }
}

/// The value, or the part of an address, that an old name gives.
fn part_of(key: &Key, part: Part, text: &str) -> Result<Value, Problem> {
    if part == Part::Off {
        return Ok(Value::Boolean(false));
    }
    if part == Part::Release {
        let level = crate::releases::level_of(text).map_err(|what| Problem::error(Code::Malformed, what))?;
        return Ok(Value::Integer(level.into()));
    }
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if part == Part::Port || (part == Part::WholeOrPort && is_number) {
        return match text.parse::<u16>() {
            Ok(port) => Ok(Value::Address(Address { host: None, port: Some(port) })),
            Err(_) => Err(Problem::error(Code::Malformed, format!("`{text}` is not a port (0 to 65535)"))),
        };
    }
    let port_optional = matches!(key.kind, Kind::Address);
    let parsed = key.kind.parse(text, port_optional);
    parsed.map_err(|mismatch| Problem::error(mismatch.reason.code(), mismatch.what))
}
