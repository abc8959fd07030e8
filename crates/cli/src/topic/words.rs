//! Configs of topics as arguments, and what else shares their place.

use std::path::PathBuf;

use chronik_config::{Code, Place, Problem};

use crate::connection::Failure;
use crate::exit::Exit;

/// A config with its new value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TopicConfig {
    pub(super) name: String,
    pub(super) value: String,
}

impl TopicConfig {
    /// None where the text has no `=`.
    pub(super) fn parse(text: &str) -> Option<TopicConfig> {
        let (name, value) = text.split_once('=')?;
        Some(TopicConfig { name: name.trim().to_owned(), value: value.trim().to_owned() })
    }
}

/// Splits the values of `--config`: configs of topics, and the configuration file of a node, whose path may have `=` too.
pub(super) fn split_config(given: &[String]) -> Result<(Vec<TopicConfig>, Option<PathBuf>), Failure> {
    let mut configs = Vec::new();
    let mut file = None;
    for text in given {
        match TopicConfig::parse(text) {
            _ if std::path::Path::new(text).is_file() => file = Some(PathBuf::from(text)),
            Some(config) => configs.push(config),
            None => {
                let problem = Problem::error(Code::Argument, "neither a config of a topic nor a file")
                    .at(Place::flag("--config", text))
                    .fix("write NAME=VALUE, e.g. --config retention.ms=86400000");
                return Err(Failure::new(problem, Exit::Usage));
            }
        }
    }
    Ok((configs, file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_of_a_topic_and_a_file_share_one_flag() {
        let file = tempfile::NamedTempFile::with_prefix("env=prod").expect("a file");
        let path = file.path().display().to_string();
        let (configs, found) = split_config(&["retention.ms= 1".to_owned(), path]).expect("sound");
        assert_eq!(configs, [TopicConfig { name: "retention.ms".to_owned(), value: "1".to_owned() }]);
        assert_eq!(found.as_deref(), Some(file.path()));
        assert_eq!(split_config(&["retention.ms".to_owned()]).expect_err("neither").exit, Exit::Usage);
    }
}
