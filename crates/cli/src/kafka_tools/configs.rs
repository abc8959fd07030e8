//! `kafka-configs`: the configs of topics, brokers and groups, and the SCRAM passwords of users.

use chronik_client::Cluster;
use chronik_operations::credentials;
use chronik_operations::settings::{self, Change, Resource};
use chronik_security::Secret;
use chronik_security::sasl::Mechanism;
use chronik_security::scram::ITERATIONS;
use clap::{ArgGroup, Parser};

use super::bootstrap::Bootstrap;
use super::usage;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;

/// Describe and change configs, and set passwords
#[derive(Parser)]
#[command(group(ArgGroup::new("action").required(true).args(["alter", "describe"])))]
#[command(group(ArgGroup::new("change").multiple(true).args(["add_config", "delete_config"])))]
#[command(group(ArgGroup::new("kind").required(true).args(["entity_type", "topic", "broker", "user"])))]
#[command(group(ArgGroup::new("name").args(["entity_name", "entity_default", "topic", "broker", "user"])))]
pub(super) struct Options {
    #[arg(long, requires_all = ["change", "name"])]
    alter: bool,
    #[arg(long, conflicts_with = "change", requires = "name")]
    describe: bool,
    /// Also describe the configs that are not set on the entity
    #[arg(long)]
    all: bool,
    #[arg(long, value_parser = ["topics", "brokers", "groups", "users"])]
    entity_type: Option<String>,
    #[arg(long)]
    entity_name: Option<String>,
    #[arg(long)]
    entity_default: bool,
    #[arg(long)]
    topic: Option<String>,
    #[arg(long)]
    broker: Option<String>,
    #[arg(long)]
    user: Option<String>,
    #[arg(long, value_name = "NAME=VALUE,NAME=[A,B]")]
    add_config: Option<String>,
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    delete_config: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub(super) fn run(options: &Options) -> Exit {
    options.bootstrap.run(async |cluster| {
        let (kind, name) = options.entity();
        let added = assignments(options.add_config.as_deref().unwrap_or_default())?;
        if options.describe {
            return describe(resource(kind, name)?, options.all, cluster).await;
        }
        if let Some(user) = name.filter(|_| kind == "user" && options.delete_config.is_empty()) {
            set_passwords(user, &added, cluster).await?;
        } else {
            let set = added.into_iter().map(|(name, value)| Change { name: name.into(), value: Some(value.into()) });
            let unset = options.delete_config.iter().map(|name| Change { name: name.clone(), value: None });
            settings::alter(cluster, &[(resource(kind, name)?, set.chain(unset).collect())], false).await?;
        }
        print::out(&match name {
            Some(name) => format!("Completed updating config for {kind} {name}.\n"),
            None => "Completed updating default config for brokers in the cluster.\n".to_owned(),
        });
        Ok(())
    })
}

impl Options {
    /// Returns the type in the singular, and the name; none for the default.
    fn entity(&self) -> (&str, Option<&str>) {
        let short = [("topic", &self.topic), ("broker", &self.broker), ("user", &self.user)];
        let long = (self.entity_type.as_deref().unwrap_or_default().trim_end_matches('s'), &self.entity_name);
        let (kind, name) = short.into_iter().find(|(_, name)| name.is_some()).unwrap_or(long);
        (kind, name.as_deref().filter(|_| !self.entity_default))
    }
}

fn resource(kind: &str, name: Option<&str>) -> Result<Resource, Failure> {
    match (kind, name) {
        ("topic", Some(name)) => Ok(Resource::Topic(name.to_owned())),
        ("group", Some(name)) => Ok(Resource::Group(name.to_owned())),
        ("broker", Some(id)) => {
            id.parse().map(Resource::Broker).map_err(|_| usage(format!("`{id}` is no broker id"), "give its number"))
        }
        ("broker", None) => Ok(Resource::Cluster),
        ("user", _) => Err(only_passwords()),
        _ => Err(usage(format!("there is no default {kind}"), "give --entity-name")),
    }
}

async fn describe(resource: Resource, shows_all: bool, cluster: &Cluster) -> Result<(), Failure> {
    let kind = resource.source();
    for (name, configs) in settings::describe(cluster, &[resource], None).await? {
        print::out(&format!("{} configs for {kind} {name} are:\n", if shows_all { "All" } else { "Dynamic" }));
        for config in configs.iter().filter(|config| shows_all || config.source == kind) {
            let value = config.value.as_deref().unwrap_or("null");
            print::out(&format!("  {}={value} sensitive={}\n", config.name, config.is_secret));
        }
    }
    Ok(())
}

async fn set_passwords(user: &str, added: &[(&str, &str)], cluster: &Cluster) -> Result<(), Failure> {
    let mut passwords = Vec::new();
    for (mechanism, value) in added {
        let Some(Mechanism::Scram(hash)) = Mechanism::from_name(mechanism) else { return Err(only_passwords()) };
        let (before, password) = value.split_once("password=").ok_or_else(only_passwords)?;
        let iterations = match before.strip_prefix("iterations=") {
            Some(count) => count.trim_end_matches(',').parse::<u16>().ok().filter(|count| *count > 0).map(u32::from),
            None => before.is_empty().then_some(ITERATIONS),
        };
        passwords.push((hash, iterations.ok_or_else(only_passwords)?, Secret::new(password)));
    }
    for (hash, iterations, password) in passwords {
        credentials::replace(cluster, user, &[], &[(hash, iterations)], &password).await?;
    }
    Ok(())
}

fn only_passwords() -> Failure {
    usage(
        "for a user, this tool only sets passwords",
        "write --add-config 'SCRAM-SHA-512=[password=…]', or use `chronik-server user` and `chronik-server quota`",
    )
}

/// Reads `a=1,b=[x,y]`. The error quotes nothing, because the text may hold a password.
fn assignments(mut text: &str) -> Result<Vec<(&str, &str)>, Failure> {
    let malformed =
        || usage("--add-config cannot be read", "write NAME=VALUE,… with brackets around a list: NAME=[A,B]");
    let mut found = Vec::new();
    while !text.is_empty() {
        let (name, rest) = text.split_once('=').filter(|(name, _)| !name.contains(',')).ok_or_else(malformed)?;
        let (value, rest) = match rest.strip_prefix('[') {
            Some(list) => list.split_once(']').ok_or_else(malformed)?,
            None => rest.split_once(',').unwrap_or((rest, "")),
        };
        found.push((name.trim(), value.trim()));
        text = rest.trim_start_matches([',', ' ']);
    }
    Ok(found)
}
