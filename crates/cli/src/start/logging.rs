//! Log lines on standard error: for people, or one JSON object per line.

use std::io;

use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::registry::Registry;
use tracing_subscriber::reload;
use tracing_subscriber::util::SubscriberInitExt;

use crate::config::schema::{LOG_FORMAT, LOG_LEVEL};
use crate::config::settings::Settings;
use crate::print;

/// The level of a log that has begun.
pub(crate) struct LogLevel(reload::Handle<Targets, Registry>);

/// Log lines from here on. Called once.
pub(crate) fn begin(settings: &Settings) -> LogLevel {
    let lines = tracing_subscriber::fmt::layer().with_writer(io::stderr).with_target(false);
    let lines: Box<dyn Layer<Registry> + Send + Sync> = match settings.text(&LOG_FORMAT) {
        "json" => Box::new(lines.json().flatten_event(true)),
        _ => Box::new(lines.with_ansi(print::is_colourful())),
    };
    let (filter, handle) = reload::Layer::new(filter(settings));
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
    LogLevel(handle)
}

impl LogLevel {
    /// Log lines have the level of `settings` from here on.
    pub(crate) fn change(&self, settings: &Settings) {
        // It fails only where the log is gone.
        let _ = self.0.reload(filter(settings));
    }
}

fn filter(settings: &Settings) -> Targets {
    let level = settings.text(&LOG_LEVEL);
    match level.parse::<LevelFilter>() {
        // The library logs each retry, and the node logs the failure itself.
        Ok(LevelFilter::INFO) => {
            Targets::new().with_default(LevelFilter::INFO).with_target("object_store", LevelFilter::WARN)
        }
        Ok(level) => Targets::new().with_default(level),
        // Of `RUST_LOG`: levels by module.
        Err(_) => level.parse().unwrap_or_else(|_| Targets::new().with_default(LevelFilter::INFO)),
    }
}

/// Whether log lines are for machines.
pub(crate) fn is_json(settings: &Settings) -> bool {
    settings.text(&LOG_FORMAT) == "json"
}
