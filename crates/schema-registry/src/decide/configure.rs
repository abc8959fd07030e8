//! Changes the configuration and the mode of a subject or a context.

use serde_json::{Map, Value};

use super::Decider;
use crate::contract::RuleSet;
use crate::error::{ApiError, Code};
use crate::record::Change;
use crate::rights::Operation;
use crate::settings::{Config, Mode};
use crate::subject::Subject;

impl Decider<'_> {
    /// Sets the values that `update` has, and removes those for which it has `null`.
    pub(crate) fn update_config(&self, scope: &Subject, update: Map<String, Value>) -> Result<Vec<Change>, ApiError> {
        self.check_writable(scope)?;
        let old = self.state.configs.get(scope);
        let mut values = if let Ok(Value::Object(values)) = serde_json::to_value(old) { values } else { Map::new() };
        values.extend(update);
        let config: Config = serde_json::from_value(Value::Object(values))
            .map_err(|error| Code::InvalidLevel.because(format!("The configuration is not valid: {error}.")))?;
        config.default_rule_set.iter().chain(&config.override_rule_set).try_for_each(RuleSet::check)?;
        config.alias.iter().try_for_each(|alias| Subject::parse_in(&scope.context, alias).map(drop))?;
        let new = Some(config).filter(|config| *config != Config::default());
        Ok((old != new.as_ref()).then(|| Change::Config(scope.clone(), new.map(Box::new))).into_iter().collect())
    }

    pub(crate) fn delete_config(&self, scope: &Subject) -> Result<Vec<Change>, ApiError> {
        self.check_writable(scope)?;
        Ok(self.state.configs.contains_key(scope).then(|| Change::Config(scope.clone(), None)).into_iter().collect())
    }

    /// Without `is_forced`, `IMPORT` needs a scope without live versions, and removes the soft-deleted ones.
    pub(crate) fn set_mode(&self, scope: &Subject, mode: Mode, is_forced: bool) -> Result<Vec<Change>, ApiError> {
        let mut changes = Vec::new();
        if mode == Mode::Import && !is_forced && self.state.mode_in_effect(scope) != Mode::Import {
            let subjects = self.state.subjects_in(scope);
            if subjects.iter().any(|subject| self.state.has_subject(subject, false)) {
                let message = "Cannot import since found existing subjects; add force=true to import beside them.";
                return Err(Code::NotPermitted.because(message));
            }
            for subject in subjects {
                self.rights.check(Operation::Delete, subject)?;
                let mut versions = self.state.versions(subject);
                versions
                    .try_for_each(|entry| self.check_unreferenced(entry, |referrer| !scope.covers(referrer.subject)))?;
                changes.extend(self.erase(subject));
            }
        }
        changes.extend((self.state.modes.get(scope) != Some(&mode)).then(|| Change::Mode(scope.clone(), Some(mode))));
        Ok(changes)
    }

    /// With `is_recursive`, the subjects of a context lose their modes too.
    pub(crate) fn delete_mode(&self, scope: &Subject, is_recursive: bool) -> Vec<Change> {
        let owners = self.state.modes.keys().filter(|owner| *owner == scope || (is_recursive && scope.covers(owner)));
        owners.map(|owner| Change::Mode(owner.clone(), None)).collect()
    }
}
