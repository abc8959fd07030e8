//! The sites that `replication_mode = "async"` names, and from which no link copies.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Health, Problem, Severity};

const CODE: &str = "SITE_WITHOUT_LINK";

impl Health {
    /// Adds the first of the notes. The verdict stays: the source of a link needs no link, and a rolling upgrade waits for HEALTHY.
    pub fn note_unlinked_sites(&mut self, sites: BTreeSet<String>) {
        if sites.is_empty() {
            return;
        }
        let sites = Vec::from_iter(sites);
        let note = Problem {
            severity: Severity::Note,
            code: CODE,
            title: format!("`replication_mode = \"async\"` has no link for {}: nothing is copied from there", sites.join(", ")),
            fix: "give each site its own cluster and add the links (docs/operate/links.md), or remove these sites from `remotes`".into(),
            count: sites.len(),
            examples: sites,
        };
        let after_worse = self.problems.iter().take_while(|other| other.severity > Severity::Note).count();
        self.problems.insert(after_worse, note);
    }

    /// Returns the sites of that note, to be shown beside the verdict.
    pub fn unlinked_sites(&self) -> Option<&[String]> {
        self.problems.iter().find(|problem| problem.code == CODE).map(|problem| problem.examples.as_slice())
    }
}
