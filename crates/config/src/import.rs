//! Writes the settings that Kafka's configuration gives as a TOML file.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use chronik_security::Secret;

use crate::own_addresses::{self, Machine};
use crate::problem::{Code, Problem, Severity};
use crate::schema::{KAFKA_VARIABLES, KEYS};
use crate::settings::{INLINE, Origin, Settings};
use crate::value::Value;
use crate::{addresses, consequences, environment, kafka, kafka_directory, load, node, peers};

/// The result of [`import`].
pub struct Imported {
    /// The configuration file. It has no secret.
    pub toml: String,
    /// The files that it names in the place of passwords and keys, with their contents.
    pub secrets: BTreeMap<PathBuf, Secret>,
    /// Among them, the properties that have no effect.
    pub warnings: Vec<Problem>,
}

/// Translates a `server.properties` and the variables as a start would. It resolves no host and opens no key store, so
/// the caller need not run on the node.
///
/// # Errors
/// All problems, including warnings, if at least one is an error.
pub fn import(
    file: Option<&Path>,
    variables: &[(String, String)],
    secrets_dir: &Path,
) -> Result<Imported, Vec<Problem>> {
    let mut layers = vec![environment::read(variables, false)];
    let translated = kafka::read(file, variables, &layers, kafka::Purpose::Import);
    if file.is_none() && translated.assignments.is_empty() && translated.problems.is_empty() {
        let problem =
            Problem::error(Code::Missing, "no file is given, and no variable has a setting of a Kafka broker");
        return Err(vec![problem.fix("give the file: chronik-server config import server.properties")]);
    }
    let has_variables = translated.assignments.iter().any(|it| matches!(it.origin, Origin::Variable(_)));
    layers.insert(0, translated);
    let (settings, mut problems) = load::lay(layers);
    check(settings.clone(), &mut problems);
    if problems.iter().any(|problem| problem.severity == Severity::Error) {
        return Err(problems);
    }
    let mut secrets = BTreeMap::new();
    let mut toml = as_toml(&settings, &mut |value| {
        let text = value.to_string();
        let Some(secret) = settings.inline_secret(Path::new(&text)) else { return value.as_toml() };
        let path = secrets_dir.join(text.trim_start_matches(INLINE));
        secrets.insert(path.clone(), secret.clone());
        Value::Text(path.display().to_string()).as_toml()
    });
    if has_variables {
        toml.insert_str(0, &format!("{} = false\n", KAFKA_VARIABLES.name));
    }
    Ok(Imported { toml, secrets, warnings: problems })
}

fn check(mut settings: Settings, problems: &mut Vec<Problem>) {
    let resolve: addresses::Resolve = |host, port| {
        Ok(vec![host.parse().map_or(SocketAddr::from(([192, 0, 2, 1], port)), |ip| SocketAddr::new(ip, port))])
    };
    if settings.discovers() {
        // Only the node's own machine can tell which address it has.
        let _ = own_addresses::complete(&mut settings, &Machine::example(resolve));
    }
    let of_layers = problems.len();
    let config = node::config(&mut settings, problems, resolve);
    consequences::remove(problems, of_layers, &settings.unread);
    problems.extend(kafka_directory::check(&config.data_dir).map(|it| Problem { severity: Severity::Warning, ..it }));
    if let Some(id) = settings.translated.cluster_id {
        let what = "the file has no key for the cluster ID, so a new data directory gets a random one";
        problems.push(Problem::warning(Code::KafkaSetting, what).at(id.place));
    }
}

/// Returns the keys that are set, the listeners and the peers. `write` turns a value into TOML.
fn as_toml(settings: &Settings, write: &mut dyn FnMut(&Value) -> String) -> String {
    let (mut text, mut table) = (String::new(), "");
    for key in KEYS.iter().filter(|key| key.name != KAFKA_VARIABLES.name) {
        let entry = settings.entry(key);
        let Some(value) = entry.value.as_ref().filter(|_| entry.origin != Origin::Default) else { continue };
        if key.table != table {
            table = key.table;
            text += &format!("\n[{table}]\n");
        }
        let quote = if key.is_kafka() { "\"" } else { "" };
        text += &format!("{quote}{}{quote} = {}\n", key.name, write(value));
    }
    for listener in &settings.listeners {
        text += "\n[[listeners]]\n";
        text.extend(listener.fields.iter().map(|(name, field)| format!("{name} = {}\n", write(&field.value))));
    }
    for peer in settings.peers.iter().flatten() {
        text.extend(peer.id.iter().map(|id| format!("\n[[peers]]\nid = {}\n", id.value)));
        for (service, address) in peers::SERVICES.iter().zip(&peer.addresses) {
            let listed = address.iter().filter(|address| address.origin != Origin::Default);
            text.extend(listed.map(|address| format!("{service} = \"{}\"\n", address.value)));
        }
    }
    text.trim_start().to_owned()
}
