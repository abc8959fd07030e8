//! Deletes versions, subjects and contexts.
//!
//! A soft deletion hides a version, and its id still resolves. A permanent deletion may follow, and removes the record.

use super::Decider;
use crate::content::Version;
use crate::error::{ApiError, Code};
use crate::record::Change;
use crate::state::{Entry, Wanted};
use crate::subject::{DEFAULT_CONTEXT, Subject};

impl Decider<'_> {
    /// Returns the number of the version.
    pub(crate) fn delete_version(
        &self,
        subject: &Subject,
        wanted: Wanted,
        is_permanent: bool,
    ) -> Result<(i32, Vec<Change>), ApiError> {
        let entry = self.state.find(subject, wanted, true)?;
        let name = format!("Subject '{subject}' Version {}", entry.number);
        if entry.is_deleted && !is_permanent {
            return Err(Code::VersionSoftDeleted.because(already_deleted(&name)));
        }
        self.check_writable(subject)?;
        self.check_unreferenced(entry, |referrer| is_permanent || !referrer.is_deleted)?;
        let changes = match (is_permanent, entry.is_deleted) {
            (false, _) => vec![soft_deletion(entry)],
            (true, false) => return Err(Code::VersionNotSoftDeleted.because(not_deleted(&name))),
            (true, true) if self.state.versions(subject).nth(1).is_none() => self.erase_with_settings(subject),
            (true, true) => vec![Change::Version(entry.key(), None)],
        };
        Ok((entry.number, changes))
    }

    /// Returns the numbers of the versions.
    pub(crate) fn delete_subject(
        &self,
        subject: &Subject,
        is_permanent: bool,
    ) -> Result<(Vec<i32>, Vec<Change>), ApiError> {
        if !self.state.has_subject(subject, true) {
            return Err(ApiError::subject_not_found(subject));
        }
        let (name, is_live) = (format!("Subject '{subject}'"), self.state.has_subject(subject, false));
        if !is_live && !is_permanent {
            // Confluent's wording, without a space after the full stop: the tests of clients compare it.
            let message = format!("{name} was soft deleted.Set permanent=true to delete permanently");
            return Err(Code::SubjectSoftDeleted.because(message));
        }
        self.check_writable(subject)?;
        let mut numbers = Vec::new();
        for entry in self.state.versions(subject).filter(|entry| is_permanent || !entry.is_deleted) {
            self.check_unreferenced(entry, |referrer| {
                referrer.subject != subject && (is_permanent || !referrer.is_deleted)
            })?;
            numbers.push(entry.number);
        }
        let changes = match (is_permanent, is_live) {
            (true, true) => return Err(Code::SubjectNotSoftDeleted.because(not_deleted(&name))),
            (true, false) => self.erase_with_settings(subject),
            (false, _) => {
                let last = self.state.versions(subject).next_back().map(|entry| entry.number);
                vec![Change::DeletedUpTo(subject.clone(), last)]
            }
        };
        Ok((numbers, changes))
    }

    /// The context keeps its settings and its highest id.
    pub(crate) fn delete_context(&self, scope: &Subject) -> Result<Vec<Change>, ApiError> {
        let context = &scope.context;
        if &**context == DEFAULT_CONTEXT {
            return Err(Code::NotPermitted.because("The default context cannot be deleted."));
        }
        if self.state.subjects(scope.clone()).next().is_some() {
            let message = format!("The context {context} is not empty; delete its subjects permanently first.");
            return Err(Code::ContextNotEmpty.because(message));
        }
        Ok(self.state.contexts.contains(context).then(|| Change::Context(context.clone(), false)).into_iter().collect())
    }

    /// Returns the changes that remove all versions of a subject.
    pub(super) fn erase(&self, subject: &Subject) -> Vec<Change> {
        let versions = self.state.versions(subject).rev().map(|entry| Change::Version(entry.key(), None));
        let deletion =
            self.state.deleted_up_to.contains_key(subject).then(|| Change::DeletedUpTo(subject.clone(), None));
        versions.chain(deletion).collect()
    }

    fn erase_with_settings(&self, subject: &Subject) -> Vec<Change> {
        let mut changes = self.erase(subject);
        changes.extend(self.state.configs.contains_key(subject).then(|| Change::Config(subject.clone(), None)));
        changes.extend(self.state.modes.contains_key(subject).then(|| Change::Mode(subject.clone(), None)));
        changes
    }

    pub(super) fn check_unreferenced(&self, entry: Entry, counts: impl Fn(&Entry) -> bool) -> Result<(), ApiError> {
        if !self.state.referrers(entry.key()).any(|referrer| counts(&referrer)) {
            return Ok(());
        }
        // Confluent's wording: the tests of clients compare it.
        Err(Code::ReferenceExists.because(format!(
            "One or more references exist to the schema {{magic=1,keytype=SCHEMA,subject={},version={}}}.",
            entry.subject, entry.number
        )))
    }
}

pub(super) fn soft_deletion(entry: Entry) -> Change {
    Change::Version(entry.key(), Some(Version { is_deleted: true, ..entry.version.clone() }))
}

fn already_deleted(name: &str) -> String {
    format!("{name} was soft deleted. Set permanent=true to delete permanently")
}

fn not_deleted(name: &str) -> String {
    format!("{name} was not deleted first before being permanently deleted")
}
