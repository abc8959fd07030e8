//! Log lines on standard error: for people, or one JSON object per line. The audit trail is always JSON.

use std::io;
use std::path::Path;

use chronik_config::schema::{LOG_FORMAT, LOG_LEVEL, audit};
use chronik_config::{Code, Problem, Settings, Value, renamed_log_targets};
use chronik_node::AUDIT_TARGET;
use tracing::Level;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::registry::Registry;
use tracing_subscriber::reload;
use tracing_subscriber::util::SubscriberInitExt;

use super::audit_file::AuditFile;
use super::escape::{EscapedFields, EscapedJson};
use crate::print;

/// The level of a log that has begun.
pub(crate) struct LogLevel(reload::Handle<Targets, Registry>);

type Lines = Box<dyn Layer<Registry> + Send + Sync>;

/// Log lines from here on. Called once.
///
/// # Errors
/// The file of the audit trail cannot be opened.
pub(crate) fn begin(settings: &Settings) -> Result<LogLevel, Problem> {
    let lines = match is_json(settings) {
        true => json_lines(to_stderr(), false),
        false => {
            let lines = tracing_subscriber::fmt::layer().with_writer(io::stderr).with_target(false);
            lines.with_ansi(print::is_colourful()).fmt_fields(EscapedFields).boxed()
        }
    };
    let (filter, handle) = reload::Layer::new(filter(settings));
    let mut layers = vec![lines.with_filter(filter).boxed()];
    if settings.entry(&audit::ENABLED).value == Some(Value::Boolean(true)) {
        let only_audit = Targets::new().with_target(AUDIT_TARGET, LevelFilter::INFO);
        layers.push(json_lines(audit_writer(settings)?, true).with_filter(only_audit).boxed());
    }
    tracing_subscriber::registry().with(layers).init();
    Ok(LogLevel(handle))
}

fn json_lines(writer: BoxMakeWriter, has_target: bool) -> Lines {
    tracing_subscriber::fmt::layer().with_writer(writer).with_target(has_target).json().flatten_event(true).boxed()
}

fn to_stderr() -> BoxMakeWriter {
    BoxMakeWriter::new(|| EscapedJson(io::stderr()))
}

fn audit_writer(settings: &Settings) -> Result<BoxMakeWriter, Problem> {
    let Some(path) = settings.entry(&audit::FILE).value.as_ref().map(Value::to_string) else { return Ok(to_stderr()) };
    let file = AuditFile::open(Path::new(&path)).map_err(|error| {
        Problem::error(Code::Start, format!("cannot open the audit file {path}: {error}"))
            .why("the node would run without its audit trail")
            .fix("create its directory for the user who runs the node, or change `file` in [audit]")
    })?;
    // The log lives as long as the process.
    let file: &'static AuditFile = Box::leak(Box::new(file));
    Ok(BoxMakeWriter::new(move || EscapedJson(file)))
}

impl LogLevel {
    /// Log lines have the level of `settings` from here on.
    pub(crate) fn change(&self, settings: &Settings) {
        // It fails only where the log is gone.
        let _ = self.0.reload(filter(settings));
    }

    /// Like [`LogLevel::change`], but the module `target` keeps its level until the next change, if that is more verbose.
    pub(crate) fn change_except(&self, settings: &Settings, target: &str) {
        let _ = self.0.modify(|current| *current = keeping_level(filter(settings), current, target));
    }
}

/// Returns `new`, with the more verbose level of the two filters for `target`.
fn keeping_level(new: Targets, old: &Targets, target: &str) -> Targets {
    let levels = [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN, Level::ERROR];
    match levels.into_iter().find(|level| old.would_enable(target, level) || new.would_enable(target, level)) {
        Some(level) => new.with_target(target, level),
        None => new,
    }
}

fn filter(settings: &Settings) -> Targets {
    let level = settings.text(&LOG_LEVEL);
    let targets = match level.parse::<LevelFilter>() {
        // The library logs each retry, and the node logs the failure itself.
        Ok(LevelFilter::INFO) => {
            Targets::new().with_default(LevelFilter::INFO).with_target("object_store", LevelFilter::WARN)
        }
        Ok(level) => Targets::new().with_default(level),
        // Of `RUST_LOG`: levels by module.
        Err(_) => level.parse().map(with_renamed).unwrap_or_else(|_| Targets::new().with_default(LevelFilter::INFO)),
    };
    targets.with_target(AUDIT_TARGET, LevelFilter::OFF)
}

/// Applies the level of an old module name to the modules that it stands for, unless the filter names them too.
fn with_renamed(given: Targets) -> Targets {
    let renamed = given.iter().flat_map(|(old, level)| renamed_log_targets(old).iter().map(move |new| (*new, level)));
    // The filter lists its longest names first, and a later entry replaces an earlier one.
    let renamed: Vec<_> = renamed.collect();
    given.clone().with_targets(renamed.into_iter().rev()).with_targets(given.iter())
}

/// Whether log lines are for machines.
pub(crate) fn is_json(settings: &Settings) -> bool {
    settings.text(&LOG_FORMAT) == "json"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_excepted_module_keeps_the_more_verbose_level() {
        let (debug, warn): (Targets, Targets) = ("debug".parse().unwrap(), "warn".parse().unwrap());
        let quieter = keeping_level(warn.clone(), &debug, "reload");
        assert!(quieter.would_enable("reload", &Level::DEBUG) && !quieter.would_enable("reload", &Level::TRACE));
        assert!(quieter.would_enable("node", &Level::WARN) && !quieter.would_enable("node", &Level::INFO));
        let louder = keeping_level(debug, &warn, "reload");
        assert!(louder.would_enable("reload", &Level::DEBUG) && louder.would_enable("node", &Level::DEBUG));
    }

    #[test]
    fn a_filter_with_old_module_names_still_selects_their_lines() {
        let filter =
            with_renamed("warn,chronik_broker=debug,chronik_broker::cluster=trace,chronik_node=error".parse().unwrap());
        assert!(filter.would_enable("chronik_kafka::net", &Level::DEBUG));
        assert!(!filter.would_enable("chronik_kafka::net", &Level::TRACE));
        assert!(filter.would_enable("chronik_controller::rpc", &Level::TRACE));
        assert!(!filter.would_enable("chronik_node::run", &Level::WARN));
        assert!(filter.would_enable("chronik_log", &Level::WARN) && !filter.would_enable("chronik_log", &Level::INFO));
    }
}
