//! The stored spelling of a table's trouble: its kinds, and the causes that `table resume` has accepted.
//!
//! Every version stores one text. Fixed words in it stand for each [`Kind`], and a note at its end has the accepted causes. Only
//! this file writes and reads them. A [`Reason`] escapes these words in all other text, so a name or an error cannot imitate them.
//!
//! A table that stops again before it has resumed keeps the note, so each cause is accepted once.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Phase, Stop, Table};
use crate::rule::{Rule, upheld};

const NOTE: &str = " [`table resume` has accepted: ";
/// Version 0.17 has stored an outage, and a table at a former `tables.url`, as a damaged file with these words.
const OLD_UNCHECKED: [&str; 2] = [", or its store or catalog is away: ", "its former place, or run `table delete`"];
/// A reason may contain the text of a catalog, and goes into the metadata.
const CHARACTERS_MAX: usize = 1000;

/// A trouble that decides more than the state of its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Stop(Cause),
    /// The store has shown that a file is missing, or differs from what was written.
    DamagedFile,
    /// The check of the files gets no answer, which says nothing about them.
    Unchecked,
    /// The table is written, although its store does not keep a copy of the node from it.
    Unguarded,
    /// The table is written, and its retention has gone by a clock that was ahead.
    EarlyExpiry,
    /// The node has the standing of a copy.
    OtherCopy,
    /// The topic was deleted with records that the table lacks.
    DeletedTopic,
}

/// The text of a trouble. It has the words of no other kinds than those with which it was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reason(String);

/// A kind of difference between a table and its topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    OtherTopic,
    Truncated,
    MissedTombstone,
    OtherKeySchema,
    LostSubject,
    GivenUp,
    UnknownKeys,
    PassedRecords,
}

/// Each cause, and its name in the note.
const CAUSES: [(Cause, &str); 8] = [
    (Cause::OtherTopic, "another topic"),
    (Cause::Truncated, "truncation"),
    (Cause::MissedTombstone, "missed tombstones"),
    (Cause::OtherKeySchema, "another key schema"),
    (Cause::LostSubject, "lost subject"),
    (Cause::GivenUp, "unclean election"),
    (Cause::UnknownKeys, "unknown keys"),
    (Cause::PassedRecords, "passed records"),
];

impl Kind {
    /// The words are stored, and never change.
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Kind::Stop(Cause::OtherTopic) => "belongs to an earlier topic",
            Kind::Stop(Cause::Truncated) => "has lost its records from offset",
            Kind::Stop(Cause::MissedTombstone) => "no longer has all records from offset",
            Kind::Stop(Cause::OtherKeySchema) => "has another schema than earlier keys",
            Kind::Stop(Cause::LostSubject) => "whose JSON Schema has typed the values",
            Kind::Stop(Cause::GivenUp) => "may have given up records",
            Kind::Stop(Cause::UnknownKeys) => "the keys in a batch of partition",
            Kind::Stop(Cause::PassedRecords) => "may have brought back records",
            Kind::DamagedFile => "the table has the damaged file",
            Kind::Unchecked => "the files of the table cannot be checked",
            Kind::Unguarded => "gets its rows, but a copy of its writer's disk could change it",
            Kind::EarlyExpiry => "retention may have removed rows early",
            Kind::OtherCopy => "another copy of this node's disk has used the tables' store",
            Kind::DeletedTopic => "the topic was deleted while the table",
        }
    }

    fn is_in(self, stored: &str) -> bool {
        let is_old_unchecked = || OLD_UNCHECKED.iter().any(|words| stored.contains(*words));
        match self {
            Kind::OtherCopy | Kind::DeletedTopic => stored.starts_with(self.words()),
            Kind::DamagedFile => stored.contains(self.words()) && !is_old_unchecked(),
            Kind::Unchecked => stored.starts_with(self.words()) || is_old_unchecked(),
            Kind::Stop(_) | Kind::Unguarded | Kind::EarlyExpiry => stored.contains(self.words()),
        }
    }
}

impl Reason {
    /// Returns a reason without a kind.
    pub fn plain(text: &str) -> Reason {
        Reason(escape(&String::from_iter(text.chars().take(CHARACTERS_MAX))))
    }

    /// Returns the words of a kind, directly followed by `rest`.
    pub fn of(kind: Kind, rest: &str) -> Reason {
        let subject = if kind == Kind::Unguarded { "the table " } else { "" };
        Reason(format!("{subject}{}{}", kind.words(), escape(rest)))
    }

    /// Takes text that was made as a reason before, as by another node.
    pub fn stored(stored: String) -> Reason {
        Reason(stored)
    }

    /// Appends a further reason.
    #[must_use]
    pub fn also(&self, other: &Reason) -> Reason {
        Reason(format!("{}. Also, {}", self.0, other.0))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn has(&self, kind: Kind) -> bool {
        kind.is_in(&self.0)
    }
}

impl From<Reason> for String {
    fn from(reason: Reason) -> String {
        reason.0
    }
}

impl From<Stop> for Reason {
    fn from(stop: Stop) -> Reason {
        let text = format!("{stop}");
        let cause = match stop {
            Stop::RolledBack | Stop::OffsetsLost => return Reason::plain(&text),
            Stop::OtherTopic => Cause::OtherTopic,
            Stop::Truncated { .. } => Cause::Truncated,
            Stop::MissedTombstone { .. } => Cause::MissedTombstone,
            Stop::OtherKeySchema { .. } => Cause::OtherKeySchema,
            Stop::LostSubject { .. } => Cause::LostSubject,
            Stop::GivenUp { .. } => Cause::GivenUp,
            Stop::PassedRecords { .. } => Cause::PassedRecords,
        };
        let words = Kind::Stop(cause).words();
        Reason(match text.split_once(words) {
            Some((before, after)) => format!("{}{words}{}", escape(before), escape(after)),
            // A reworded message keeps its cause.
            None => format!("{} ({words})", escape(&text)),
        })
    }
}

/// Returns a text on one line, with underscores for the spaces within any stored words.
fn escape(text: &str) -> String {
    let others =
        [Kind::DamagedFile, Kind::Unchecked, Kind::Unguarded, Kind::EarlyExpiry, Kind::OtherCopy, Kind::DeletedTopic];
    let kinds = CAUSES.into_iter().map(|(cause, _)| Kind::Stop(cause)).chain(others);
    let stored = kinds.map(Kind::words).chain([NOTE]).chain(OLD_UNCHECKED).map(str::trim);
    stored
        .filter(|_| upheld(Rule::TextsImitateNoTrouble))
        .fold(text.replace(char::is_control, " "), |text, words| text.replace(words, &words.replace(' ', "_")))
}

/// A set of causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted(u8);

impl Accepted {
    pub const NONE: Accepted = Accepted(0);
    pub const ALL: Accepted = Accepted(u8::MAX);

    pub fn has(self, cause: Cause) -> bool {
        self.0 & (1 << cause as u8) != 0
    }

    fn with(self, cause: Cause) -> Accepted {
        Accepted(self.0 | (1 << cause as u8))
    }

    /// Adds the causes that the reason of a stop shows.
    pub(super) fn and_shown(self, reason: &str) -> Accepted {
        let is_shown = |cause: Cause| Kind::Stop(cause).is_in(reason) || !upheld(Rule::ResumeAcceptsShownCauses);
        let shown = CAUSES.into_iter().map(|(cause, _)| cause).filter(|cause| is_shown(*cause));
        let set = shown.fold(self, Accepted::with);
        // A truncation is the visible part of the same loss.
        if is_shown(Cause::Truncated) { set.with(Cause::GivenUp) } else { set }
    }
}

impl Table {
    /// Returns the trouble as the status shows it.
    pub fn reason(&self) -> Option<&str> {
        let trouble = self.trouble.as_deref()?;
        Some(trouble.rsplit_once(NOTE).map_or(trouble, |(reason, _)| reason)).filter(|reason| !reason.is_empty())
    }

    /// Returns whether the trouble is of this kind, among others.
    pub fn has_trouble(&self, kind: Kind) -> bool {
        self.reason().is_some_and(|reason| kind.is_in(reason))
    }

    /// Returns whether the trouble names the file at `url` as damaged.
    pub fn has_damage_in(&self, url: &str) -> bool {
        self.damage().is_some_and(|damage| damage.contains(escape(url).as_str()))
    }

    /// Returns the last part of the trouble, which reports a damaged file. Other troubles leave it, and so does `table resume`.
    pub(super) fn damage(&self) -> Option<String> {
        let reason = self.reason().filter(|reason| Kind::DamagedFile.is_in(reason))?;
        Some(reason[reason.find(Kind::DamagedFile.words())?..].into())
    }

    /// Returns a new trouble that keeps the report of a damaged file.
    pub(super) fn with_damage(&self, reason: Reason) -> String {
        match self.damage() {
            Some(damage) => reason.also(&Reason(damage)).0,
            None => reason.0,
        }
    }

    /// Returns the causes that do not stop the writer. A metadata leader of version 0.16 has noted none, and accepted all.
    pub fn accepted(&self) -> Accepted {
        if self.phase == Phase::Resuming { self.noted().unwrap_or(Accepted::ALL) } else { Accepted::NONE }
    }

    fn noted(&self) -> Option<Accepted> {
        let (_, names) = self.trouble.as_deref()?.rsplit_once(NOTE)?;
        let named = CAUSES.iter().filter(|(_, name)| names.contains(*name));
        Some(named.fold(Accepted::NONE, |set, (cause, ..)| set.with(*cause)))
    }

    /// Removes the note from the trouble, and returns its causes.
    pub(super) fn take_note(&mut self) -> Option<Accepted> {
        let noted = self.noted();
        self.trouble = self.reason().map(Into::into);
        noted
    }

    /// Puts the note back, unless the table has resumed or is being deleted.
    pub(super) fn put_note(&mut self, noted: Option<Accepted>) {
        let Some(noted) = noted.filter(|_| matches!(self.phase, Phase::Resuming | Phase::Stopped)) else { return };
        let names = Vec::from_iter(CAUSES.iter().filter(|(cause, _)| noted.has(*cause)).map(|(_, name)| *name));
        let names = if names.is_empty() { "no loss".into() } else { names.join(", ") };
        self.trouble = Some(format!("{}{NOTE}{names}]", self.reason().unwrap_or_default()));
    }
}
