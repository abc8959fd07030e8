//! `cluster upgrade` and `cluster downgrade`: change the finalized level of a feature (KIP-584, KIP-778).

use std::ops::RangeInclusive;

use chronik_client::messages::update_features_request::FeatureUpdateKey;
use chronik_client::messages::{ApiVersionsRequest, UpdateFeaturesRequest};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_config::{Code, Problem};
use chronik_state::metadata::CHRONIK_VERSION;
use clap::Args;
use serde_json::json;

use crate::arguments::{OldFlags, OutputArgument};
use crate::broker_error::refusal;
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::listing;
use crate::text::escaped;

pub(super) const UPGRADE_EXAMPLES: &str = "Examples:
  chronik-server cluster upgrade --dry-run      show the levels, and whether all nodes support the new one
  chronik-server cluster upgrade";
pub(super) const DOWNGRADE_EXAMPLES: &str = "Examples:
  chronik-server cluster downgrade --level 5
  chronik-server cluster downgrade --feature share.version --level 0";

/// The versions that list features, and that have `validate_only`.
const API_VERSIONS: Versions = Versions::new(3, 4);
const UPDATE: Versions = Versions::new(1, 2);

#[derive(Debug, Args)]
pub(crate) struct LevelArguments {
    /// The new level [default for upgrade: the highest that the metadata leader supports]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(0..))]
    level: Option<i16>,
    /// The feature whose level changes
    #[arg(long, value_name = "NAME", default_value = CHRONIK_VERSION)]
    feature: String,
    /// Let the cluster check the change, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgument,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

/// Kafka's `FeatureUpdate.UpgradeType`. The downgrade is the safe one, which is refused if it would lose metadata.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Upgrade = 1,
    Downgrade = 2,
}

pub(crate) fn run(arguments: &LevelArguments, direction: Direction, old: &OldFlags) -> Exit {
    arguments.connection.run(old, async |session| change(arguments, direction, &session.cluster).await)
}

async fn change(arguments: &LevelArguments, direction: Direction, cluster: &Cluster) -> Result<Exit, Failure> {
    let (before, supported) = levels(cluster, &arguments.feature).await?;
    let after = arguments.level.unwrap_or(*supported.end());
    let result = match (after.cmp(&before), direction) {
        (std::cmp::Ordering::Equal, _) => check_all_nodes(cluster, arguments, before).await.map(|()| "unchanged"),
        (std::cmp::Ordering::Less, Direction::Upgrade) => Err(wrong_direction(before, after, "downgrade")),
        (std::cmp::Ordering::Greater, Direction::Downgrade) => Err(wrong_direction(before, after, "upgrade")),
        _ => update(cluster, arguments, after, direction).await.map(|()| match (direction, arguments.dry_run) {
            (Direction::Upgrade, false) => "upgraded",
            (Direction::Upgrade, true) => "would be upgraded",
            (Direction::Downgrade, false) => "downgraded",
            (Direction::Downgrade, true) => "would be downgraded",
        }),
    };
    let row = json!({"feature": arguments.feature, "before": before, "after": after});
    let columns = [("FEATURE", "feature"), ("BEFORE", "before"), ("AFTER", "after")];
    Ok(listing::finish(&columns, vec![(row, result)], arguments.output.output))
}

/// Returns the finalized level, and the levels that the metadata leader supports.
async fn levels(cluster: &Cluster, name: &str) -> Result<(i16, RangeInclusive<i16>), Failure> {
    let response = cluster.ask(To::Controller, &api_versions(), API_VERSIONS, |_| 0).await?;
    let finalized = response.finalized_features.iter().find(|feature| feature.name.as_str() == name);
    let Some(supported) = response.supported_features.iter().find(|feature| feature.name.as_str() == name) else {
        let names: Vec<&str> = response.supported_features.iter().map(|feature| feature.name.as_str()).collect();
        let problem = Problem::error(Code::NoTopic, format!("the metadata leader has no feature `{}`", escaped(name)))
            .fix(format!("upgrade all nodes first, or give --feature with one of: {}", escaped(&names.join(", "))));
        return Err(Failure::new(problem, Exit::NotFound));
    };
    Ok((finalized.map_or(0, |feature| feature.max_version_level), supported.min_version..=supported.max_version))
}

/// A metadata leader that still runs the old program supports no higher level, which must not look like a finished upgrade.
async fn check_all_nodes(cluster: &Cluster, arguments: &LevelArguments, level: i16) -> Result<(), Failure> {
    if arguments.level.is_some() {
        return Ok(());
    }
    for id in cluster.metadata(chronik_client::Topics::None).await?.brokers.into_keys() {
        let features = cluster.ask(To::Broker(id), &api_versions(), API_VERSIONS, |_| 0).await?.supported_features;
        let newer = features.iter().find(|found| found.name.as_str() == arguments.feature && found.max_version > level);
        if let Some(newer) = newer {
            let what = format!("node {id} supports level {}, and the metadata leader only {level}", newer.max_version);
            let fix = "install the new program on all nodes first; chronik-server cluster status shows their versions";
            return Err(Failure::new(Problem::error(Code::SafetyCheck, what).fix(fix), Exit::Refused));
        }
    }
    Ok(())
}

fn api_versions() -> ApiVersionsRequest {
    message!(ApiVersionsRequest {
        client_software_name: "chronik-server".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
    })
}

async fn update(
    cluster: &Cluster,
    arguments: &LevelArguments,
    level: i16,
    direction: Direction,
) -> Result<(), Failure> {
    let update = message!(FeatureUpdateKey {
        feature: arguments.feature.as_str().into(),
        max_version_level: level,
        upgrade_type: direction as i8,
    });
    let request = message!(UpdateFeaturesRequest {
        timeout_ms: chronik_operations::timeout_ms(cluster),
        feature_updates: vec![update],
        validate_only: arguments.dry_run,
    });
    let response = cluster.ask(To::Controller, &request, UPDATE, |response| response.error_code).await?;
    let of_features = response.results.iter().map(|result| (result.error_code, &result.error_message));
    let mut errors = [(response.error_code, &response.error_message)].into_iter().chain(of_features);
    let Some((code, message)) = errors.find(|(code, _)| *code != 0) else { return Ok(()) };
    let reason = message.as_deref().map(|text| text.split_once("had an error: ").map_or(text, |(_, reason)| reason));
    let mut failure = refusal(format!("{} was not changed", escaped(&arguments.feature)), code, reason);
    if direction == Direction::Upgrade
        && reason.is_some_and(|reason| reason.contains("only supports") || reason.contains("earlier version"))
    {
        failure.problem.fix = format!(
            "install a version that supports level {level} on all nodes first; chronik-server cluster status shows their versions\n\
             restart the nodes that have `max_level` or --version-compat without it"
        );
    }
    Err(if code == ErrorCode::InvalidUpdateVersion.code() {
        failure.problem.code = Code::SafetyCheck;
        Failure { exit: Exit::Refused, ..failure }
    } else {
        failure
    })
}

fn wrong_direction(before: i16, after: i16, command: &str) -> Failure {
    let problem = Problem::error(Code::SafetyCheck, format!("the level is {before}; nothing was changed"))
        .fix(format!("for level {after}: chronik-server cluster {command} --level {after}"));
    Failure::new(problem, Exit::Refused)
}
