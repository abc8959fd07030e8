//! Checks the links of `[cluster.datacenters.links]`, and gives them their typed form.

use std::time::Duration;

use chronik_runtime::config::links::LinkConfig;
use chronik_state::link::{LEVEL, Selection};
use chronik_units::suggest::closest;

use crate::addresses::is_wildcard;
use crate::problem::{Code, Problem, Severity};
use crate::schema::datacenters::{REMOTES, REPLICATION_MODE};
use crate::schema::links::{
    BOOTSTRAP, CLIENT_CONFIG, EXCLUDE, MAX_PARTITIONS, PREFIX, SKIP, SKIPPABLE, SYNC_INTERVAL, THROTTLE, TOPICS,
};
use crate::schema::{Key, MAX_LEVEL};
use crate::settings::{Link, Located, Settings, place_of, text};
use crate::value::{Kind, Value};

/// Leaves more than half of a topic's 249 characters to its name at the source.
const PREFIX_LENGTH_MAX: usize = 100;

/// Returns the links in the order of their names, and adds their mistakes to `problems`.
pub(crate) fn config(settings: &Settings, problems: &mut Vec<Problem>) -> Vec<LinkConfig> {
    // Without a mode, `[cluster.datacenters]` has an error of its own.
    let (Some(first), Some(mode)) = (settings.links.first(), text(settings, &REPLICATION_MODE)) else {
        return Vec::new();
    };
    if mode == "sync" {
        problems.push(
            Problem::error(Code::Contradiction, "links need `replication_mode = \"async\"`")
                .at(first.name.place.clone())
                .at(place_of(&settings.entry(&REPLICATION_MODE).origin, &mode))
                .why("with `sync` the sites are one cluster, and a link copies from a separate cluster")
                .fix("remove the links, or set `replication_mode = \"async\"` if each site has its own cluster"),
        );
        return Vec::new();
    }
    problems.extend(low_max_level(settings));
    for link in &settings.links {
        problems.extend(link.unlisted_name(settings));
        problems.extend(link.unreachable_bootstrap());
        problems.extend([&TOPICS, &EXCLUDE].into_iter().flat_map(|key| link.invalid_patterns(key)));
        problems.extend(link.invalid_prefix());
        problems.extend(link.invalid_skips());
    }
    settings.links.iter().map(Link::typed).collect()
}

/// Returns the `remotes` of `async` that have no link, and warns of them.
pub(crate) fn unlinked_sites(settings: &Settings, problems: &mut Vec<Problem>) -> Vec<String> {
    let Some(Value::Names(mut sites)) = settings.entry(&REMOTES).value.clone() else { return Vec::new() };
    sites.retain(|site| settings.links.iter().all(|link| link.name.value != *site));
    // A link that could not be read is not missing.
    let has_errors = problems.iter().any(|problem| problem.severity == Severity::Error);
    if sites.is_empty() || has_errors || text(settings, &REPLICATION_MODE).as_deref() != Some("async") {
        return Vec::new();
    }
    let what =
        format!("`replication_mode = \"async\"` has no link for {}: nothing is copied from there", sites.join(", "));
    let name = if sites[0].contains('.') { format!("{:?}", sites[0]) } else { sites[0].clone() };
    problems.push(
        Problem::warning(Code::Missing, what)
            .at(place_of(&settings.entry(&REPLICATION_MODE).origin, "async"))
            .why("with `async` each site is a cluster of its own, and gets a copy only through a link in its own files.\n\
                  Nodes of several sites that list each other form one cluster, which does not place replicas by site")
            .fix(format!(
                "for a copy here, add [cluster.datacenters.links.{name}] with bootstrap = [\"HOST:9092\"]\n\
                 for one cluster over three or more sites, set `replication_mode = \"sync\"`\n\
                 a cluster that is only copied from needs no [cluster.datacenters]"
            )),
    );
    sites
}

/// Returns the links as one TOML value, with their defaults.
pub fn links_as_toml(links: &[Link]) -> String {
    let field = |(name, listed): &(&str, Located<Value>)| format!("{name} = {}", listed.value.as_toml());
    let link = |link: &Link| {
        let fields: Vec<_> = link.fields.iter().map(field).collect();
        format!("{} = {{ {} }}", Value::Text(link.name.value.clone()).as_toml(), fields.join(", "))
    };
    format!("{{ {} }}", links.iter().map(link).collect::<Vec<_>>().join(", "))
}

fn low_max_level(settings: &Settings) -> Option<Problem> {
    let entry = settings.entry(&MAX_LEVEL);
    let Some(Value::Integer(level)) = entry.value else { return None };
    (level < i64::from(LEVEL)).then(|| {
        Problem::error(
            Code::Contradiction,
            format!("links need level {LEVEL} of chronik.version, and `max_level` is {level}"),
        )
        .at(place_of(&entry.origin, &level.to_string()))
        .why("lower levels cannot store mirror topics, so the links would never copy anything")
        .fix(format!("remove `max_level` from [cluster] or raise it to {LEVEL}, or remove the links"))
    })
}

fn is_in_topic_names(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}

impl Link {
    fn field(&self, key: &Key) -> Option<&Located<Value>> {
        self.fields.iter().find(|(name, _)| *name == key.name).map(|(_, listed)| listed)
    }

    fn text(&self, key: &Key) -> Option<String> {
        self.field(key).map(|listed| listed.value.to_string())
    }

    fn list(&self, key: &Key) -> Vec<String> {
        match self.field(key).map(|listed| &listed.value) {
            Some(Value::Names(names)) => names.clone(),
            Some(Value::Addresses(addresses)) => addresses.iter().map(ToString::to_string).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns bytes, milliseconds or a count.
    fn number(&self, key: &Key) -> Option<u64> {
        match self.field(key)?.value {
            Value::Bytes(number) | Value::Duration { ms: number } => Some(number),
            Value::Integer(number) => Some(number.unsigned_abs()),
            _ => None,
        }
    }

    fn error(&self, code: Code, key: &Key, what: &str) -> Problem {
        let what = format!("`{}` of link `{}`: {what}", key.name, self.name.value.escape_debug());
        Problem::error(code, what).at(self.field(key).map_or(&self.name.place, |listed| &listed.place).clone())
    }

    fn unlisted_name(&self, settings: &Settings) -> Option<Problem> {
        let Some(Value::Names(remotes)) = &settings.entry(&REMOTES).value else { return None };
        if remotes.contains(&self.name.value) {
            return None;
        }
        let name = self.name.value.escape_debug();
        let fix = match closest(&self.name.value, remotes.iter().map(String::as_str)) {
            Some(near) => format!("rename the link to `{near}`, or add {name} to `remotes`"),
            None => format!("add {name} to `remotes`, or give the link the name of a remote site"),
        };
        let problem = Problem::error(Code::Contradiction, format!("link `{name}` is not among `remotes`"));
        Some(problem.at(self.name.place.clone()).why("a link has the name of the site that it copies from").fix(fix))
    }

    fn unreachable_bootstrap(&self) -> Option<Problem> {
        let Value::Addresses(addresses) = &self.field(&BOOTSTRAP)?.value else { return None };
        let address = addresses.iter().find(|at| at.port == Some(0) || at.host.as_deref().is_some_and(is_wildcard))?;
        let problem = self.error(Code::Malformed, &BOOTSTRAP, &format!("a node cannot connect to {address}"));
        Some(problem.fix("give the host and port under which this node reaches a broker of the source"))
    }

    fn invalid_patterns(&self, key: &Key) -> Vec<Problem> {
        let is_pattern = |text: &str| text.chars().all(|letter| is_in_topic_names(letter) || "*?".contains(letter));
        let problem = |pattern: &String| {
            let (what, fix) = match pattern.as_str() {
                ".*" => ("matches only names that begin with a dot", "write \"*\" for all topics"),
                text if !text.is_empty() && is_pattern(text) => return None,
                _ => (
                    "cannot match the name of a topic",
                    "write each name or pattern as an item of its own, with letters, digits, `-`, `_`, `.`, `*` and `?`",
                ),
            };
            let problem = self.error(Code::Malformed, key, &format!("{pattern:?} {what}"));
            let why = "patterns are not regular expressions: `*` stands for any text, and `?` for one character";
            Some(problem.why(why).fix(fix))
        };
        self.list(key).iter().filter_map(problem).collect()
    }

    fn invalid_prefix(&self) -> Option<Problem> {
        let prefix = self.text(&PREFIX)?;
        let (what, fix) = if !prefix.chars().all(is_in_topic_names) {
            (format!("{prefix:?} cannot be part of a topic's name"), "use letters, digits, `-`, `_` and `.`".to_owned())
        } else if prefix.len() > PREFIX_LENGTH_MAX {
            (format!("it has {} characters", prefix.len()), format!("use at most {PREFIX_LENGTH_MAX}"))
        } else if prefix.starts_with("__") {
            ("names that begin with `__` are for internal topics".to_owned(), "begin it with a letter".to_owned())
        } else {
            return None;
        };
        Some(self.error(Code::Malformed, &PREFIX, &what).fix(fix))
    }

    fn invalid_skips(&self) -> Vec<Problem> {
        let skips = self.list(&SKIP);
        let errors = skips.iter().filter_map(|word| Kind::Choice(SKIPPABLE).parse(word, false).err());
        errors.map(|error| self.error(error.reason.code(), &SKIP, &error.what).fix(error.fix)).collect()
    }

    fn typed(&self) -> LinkConfig {
        let skipped = self.list(&SKIP);
        let copies = |what: &str| !skipped.iter().any(|word| word == what);
        let number = |key| self.number(key).expect("the key has a default");
        LinkConfig {
            name: self.name.value.clone(),
            bootstrap: self.list(&BOOTSTRAP),
            client_config: self.text(&CLIENT_CONFIG).map(Into::into),
            selection: Selection {
                topics: self.list(&TOPICS),
                exclude: self.list(&EXCLUDE),
                prefix: self.text(&PREFIX).unwrap_or_default(),
                has_schemas: copies("schemas"),
                partitions_max: number(&MAX_PARTITIONS) as usize,
            },
            has_groups: copies("groups"),
            has_acls: copies("acls"),
            has_quotas: copies("quotas"),
            throttle_bytes_per_second: self.number(&THROTTLE),
            sync_interval: Duration::from_millis(number(&SYNC_INTERVAL)),
        }
    }
}

#[cfg(test)]
mod tests;
