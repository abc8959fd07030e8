//! The keys of `[tier]` that describe the object store.

use std::mem::discriminant;
use std::path::PathBuf;

use chronik_node::config::TierConfig;
use chronik_tier::{Location, StoreConfig, Variables};

use super::problem::{Code, Place, Problem, Severity};
use super::schema::{Key, key};
use super::settings::Settings;
use super::value::{Kind, Value};
use crate::arguments::{NodeArguments, OldFlags};

pub(super) const URL: Key = Key {
    kind: Kind::Text,
    unset: "topics cannot be tiered, and `backup` needs `--store`",
    about: "Object store for tiered segments and backups: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, \
            `az://CONTAINER/PREFIX`, or `file:///PATH` for an existing directory that all nodes share. See [object-store.md](object-store.md).",
    ..key("tier", "url")
};
pub(super) const ENDPOINT: Key = Key {
    kind: Kind::Text,
    unset: "that of the variables or the credentials, or the provider's own",
    about: "URL of a compatible service or an emulator, such as `https://minio.example.com:9000`.",
    ..key("tier", "endpoint")
};
pub(super) const REGION: Key = Key {
    kind: Kind::Text,
    unset: "`AWS_REGION`, that of the profile, or `us-east-1`",
    about: "Region of an S3 bucket.",
    ..key("tier", "region")
};
pub(super) const CREDENTIALS_FILE: Key = Key {
    kind: Kind::Path,
    unset: "the provider's variables and files, or the role of the container or machine",
    about: "File with the credentials. For S3 it has the format of `~/.aws/credentials`, and a changed key applies at once. \
            For Google it is the JSON of a service account, for Azure a connection string.",
    ..key("tier", "credentials_file")
};
pub(super) const PROFILE: Key = Key {
    kind: Kind::Text,
    unset: "`AWS_PROFILE`, or `default`",
    about: "Profile in the credentials file of S3.",
    ..key("tier", "profile")
};
pub(super) const REQUEST_TIMEOUT: Key = Key {
    kind: Kind::Duration { min_ms: 100, max_ms: 3_600_000 },
    default: Some("30s"),
    about: "Timeout of one attempt of a request to the store, including the transfer of several MiB.",
    ..key("tier", "request_timeout")
};
pub(super) const CONCURRENCY: Key = Key {
    kind: Kind::Integer { min: 1, max: 1024, unit: "" },
    default: Some("32"),
    about: "Most requests that a node or a `backup` command has in flight at the store.",
    ..key("tier", "concurrency")
};
pub(super) const CACHE_SIZE: Key = Key {
    kind: Kind::Bytes { min: 8 << 20, max: 4 << 30 },
    default: Some("24MiB"),
    about: "Memory for tiered records that are being read. Uploads use up to half as much again. Both rates grow with it.",
    ..key("tier", "cache_size")
};

pub(super) fn of_node(settings: &Settings, problems: &mut Vec<Problem>) -> TierConfig {
    TierConfig { store: config(settings, None, problems), cache_bytes: settings.bytes(&CACHE_SIZE) as usize }
}

/// Returns the store of a command, which may run on a machine that is not a node.
pub(crate) fn of_command(
    file: Option<PathBuf>,
    location: Option<Location>,
    old: &OldFlags,
) -> Result<StoreConfig, Vec<Problem>> {
    let arguments = NodeArguments { config: file, ..NodeArguments::default() };
    let (settings, mut problems) = super::lay(super::layers(&arguments, old, &super::variables_of_process()).0);
    let config = config(&settings, location, &mut problems);
    if problems.iter().any(|problem| problem.severity == Severity::Error) {
        return Err(problems);
    }
    config.ok_or_else(|| {
        let fix = "add --store s3://BUCKET/PREFIX or --store DIRECTORY, or a --config file that sets `tier.url`";
        problems.push(Problem::error(Code::Missing, "no store is given").fix(fix));
        problems
    })
}

/// Returns the store at `location`, or else the one that `tier.url` names.
fn config(settings: &Settings, location: Option<Location>, problems: &mut Vec<Problem>) -> Option<StoreConfig> {
    let text = |key: &Key| settings.entry(key).value.as_ref().map(Value::to_string);
    let mut refuse = |key: &Key, why: &str, example: &str| {
        // Without the value, which may contain a password by mistake.
        let place = Place::Given(settings.entry(key).origin.to_string());
        let problem = Problem::error(Code::Malformed, format!("`{}` is malformed", key.path()));
        problems.push(problem.at(place).why(why).fix(format!("write it like {example}")));
    };
    if let Some(Err(why)) = text(&ENDPOINT).as_deref().map(StoreConfig::check_endpoint) {
        refuse(&ENDPOINT, why, "https://minio.example.com:9000");
    }
    let parse = |url: String| {
        url.parse()
            .map_err(|why| {
                refuse(
                    &URL,
                    why,
                    "s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///mnt/nfs/chronik",
                )
            })
            .ok()
    };
    let location = location.or_else(|| text(&URL).and_then(parse))?;
    // The endpoint and the credentials of one provider must not reach another.
    let configured = text(&URL).and_then(|url| url.parse::<Location>().ok());
    let is_foreign =
        |other: &Location| !matches!(other, Location::Directory(_)) && discriminant(other) != discriminant(&location);
    let applies = !configured.as_ref().is_some_and(is_foreign);
    let text = |key: &Key| text(key).filter(|_| applies);
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    Some(StoreConfig {
        location,
        endpoint: text(&ENDPOINT),
        region: text(&REGION),
        profile: text(&PROFILE),
        credentials_file: text(&CREDENTIALS_FILE).map(PathBuf::from),
        timeout_ms: settings.duration_ms(&REQUEST_TIMEOUT),
        concurrency: settings.integer(&CONCURRENCY) as usize,
        variables: Variables::select(variables),
    })
}
