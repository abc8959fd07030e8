//! `schema import`: copies the versions that this registry lacks, each after those that it refers to, then the settings.
//!
//! A subject has the mode `IMPORT` only while it is changed. Clients can register under all other subjects meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_config::{Code, Problem};
use serde_json::{Map, Value as Json, json};

use super::arguments::ImportArguments;
use super::compare;
use super::file::read_text;
use super::source::{self, Scope, setting_path};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::{HttpClient, Method, segment};
use crate::interrupt::interrupted;
use crate::listing;
use crate::print::{self, harmless};
use crate::schema_client::{Registry, context_of, references};

const IMPORT: &str = "IMPORT";
const TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for a source that limits its rate, unless `--timeout` is given.
const PATIENCE: Duration = Duration::from_secs(120);
/// The ids that stay free for versions which the source lists and does not serve.
const UNREAD_IDS: i64 = 100_000;
const COLUMNS: [(&str, &str); 3] = [("SUBJECT", "subject"), ("VERSIONS", "versions"), ("COPIED", "copied")];

/// A subject and the number of a version.
type Key<'a> = (&'a str, i64);

struct Import<'a> {
    target: &'a Registry,
    scopes: &'a BTreeMap<String, Scope>,
    /// The versions that the target had at the start.
    present: BTreeMap<(String, i64), Json>,
    /// By context and id: one of those versions.
    holders: BTreeMap<(String, i64), (String, i64)>,
    is_dry_run: bool,
    progress: BTreeMap<&'a str, Progress>,
    /// The versions that the target lacks, or has with another schema.
    failed: BTreeSet<Key<'a>>,
}

#[derive(Default)]
struct Progress {
    copied: usize,
    has_new_settings: bool,
    /// While the subject has the mode `IMPORT`: the mode that it had before.
    opened: Option<Option<String>>,
    /// The first of the subject.
    failure: Option<Failure>,
}

pub(super) async fn import(arguments: &ImportArguments, target: &Registry) -> Result<Exit, Failure> {
    let patience = arguments.common.connection.brokers.timeout.unwrap_or(PATIENCE);
    let source = Registry::new(source_client(arguments)?.with_patience(patience));
    let scopes = source::read(&source).await.map_err(|mut failure| {
        failure.problem.what = format!("cannot read the registry at {}: {}", source.url(), failure.problem.what);
        if failure.problem.code == Code::Login {
            failure.problem.fix = "write the user into the URL, https://USER@HOST, and give --password-file".to_owned();
        } else if (failure.problem.code, failure.exit) == (Code::Refused, Exit::Unhealthy) {
            failure.problem.fix = format!("its rate limit lasts longer than {patience:?}: wait longer with --timeout");
        }
        failure
    })?;
    let listed = target.list("/schemas?subjectPrefix=:*:&deleted=true").await?.into_iter();
    let keyed = listed
        .filter_map(|version| Some(((version["subject"].as_str()?.to_owned(), version["version"].as_i64()?), version)));
    let present: BTreeMap<_, _> = keyed.collect();
    let holders = present
        .iter()
        .filter_map(|(key, version)| Some(((context_of(&key.0).to_owned(), version["id"].as_i64()?), key.clone())));
    let mut import = Import {
        target,
        scopes: &scopes,
        holders: holders.collect(),
        present,
        is_dry_run: arguments.dry_run,
        progress: BTreeMap::new(),
        failed: BTreeSet::new(),
    };
    let outcome = tokio::select! {
        outcome = import.run() => outcome.map(|()| Exit::Done),
        _ = interrupted() => Ok(Exit::Interrupted),
    };
    if !matches!(outcome, Ok(Exit::Done)) {
        if import.progress.values().any(|progress| progress.opened.is_some()) {
            print::remark(
                "warning: subjects may be left in the mode IMPORT, and refuse new schemas; repeat the import",
            );
        }
        return outcome;
    }
    Ok(listing::finish(&COLUMNS, import.into_rows(), arguments.common.output.output))
}

fn source_client(arguments: &ImportArguments) -> Result<HttpClient, Failure> {
    let timeout = arguments.common.connection.brokers.timeout.unwrap_or(TIMEOUT);
    let Some(file) = &arguments.password_file else { return HttpClient::of_url(&arguments.url, timeout) };
    let Some((user, host)) = arguments.url.split_once('@').filter(|(user, _)| user.matches(':').count() == 1) else {
        let problem = Problem::error(Code::Argument, "--password-file needs a URL with a user and no password");
        return Err(Failure::new(problem.fix("write https://USER@HOST:PORT"), Exit::Usage));
    };
    let password = segment(read_text(file)?.trim_end_matches('\n'));
    HttpClient::of_url(&format!("{user}:{password}@{host}"), timeout)
}

impl<'a> Import<'a> {
    /// Fails if the target stops answering. Other failures concern one subject, and are noted.
    async fn run(&mut self) -> Result<(), Failure> {
        for (subject, id) in highest_ids(self.scopes) {
            let outcome = self.reserve_ids(subject, id).await;
            self.note(subject, outcome)?;
        }
        let mut flawed = Vec::new();
        for key in in_order(self.scopes) {
            let flaw = compare::parse(self.scopes, key.0, &self.scopes[key.0].versions[&key.1]).err();
            let outcome = self.copy_version(key, flaw.is_some()).await;
            flawed.extend(flaw.map(|cause| (key, cause)));
            if outcome.is_err() {
                self.failed.insert(key);
            }
            self.note(key.0, outcome.map_err(|failure| about(key, failure)))?;
        }
        for (name, scope) in self.scopes {
            if let Some(unread) = &scope.unread {
                let fix = "check the rights at the source; if it has changed meanwhile, repeat the import";
                self.note(name, Err(conflict(harmless(unread), fix)))?;
            }
            let outcome = self.copy_config(name, scope).await;
            self.note(name, outcome)?;
            if !scope.versions.is_empty() {
                let outcome = self.close(name, scope).await;
                self.note(name, outcome)?;
            }
        }
        flawed.into_iter().try_for_each(|(key, cause)| self.note(key.0, Err(unparsable(key, &cause))))
    }

    /// Keeps new schemas from the ids of versions that are copied later, or not at all: records carry these ids.
    async fn reserve_ids(&mut self, subject: &'a str, id: i64) -> Result<(), Failure> {
        if self.holders.keys().any(|(context, held)| context == context_of(subject) && *held >= id) {
            return Ok(());
        }
        self.open(subject).await?;
        let path = format!("{}?force=true&reserveIdsUpTo={id}", setting_path("mode", subject));
        self.change(Method::PUT, &path, Some(&json!({ "mode": IMPORT }))).await
    }

    async fn copy_version(&mut self, (subject, number): Key<'a>, is_forced: bool) -> Result<(), Failure> {
        let body = &self.scopes[subject].versions[&number];
        // The name of a reference could mean another schema here.
        if let Some((other, number)) = targets(self.scopes, (subject, number)).find(|key| self.failed.contains(key)) {
            return Err(conflict(
                format!("it refers to version {number} of subject `{other}`, which was not copied"),
                "",
            ));
        }
        let own = self.present.get_key_value(&(subject.to_owned(), number));
        let holder =
            || self.present.get_key_value(self.holders.get(&(context_of(subject).to_owned(), body["id"].as_i64()?))?);
        if let Some(((name, number), present)) = own.or_else(holder)
            && let Some(other) = compare::difference(self.scopes, subject, present, body)
        {
            return Err(conflict(
                format!("this registry has {other} in version {number} of `{name}`, with the id {}", present["id"]),
                &format!("delete it here: chronik-server schema delete {name} --version {number} --permanent"),
            ));
        }
        if own.is_some_and(|(_, present)| (present["deleted"] == true) == (body["deleted"] == true)) {
            return Ok(());
        }
        self.open(subject).await?;
        self.change(Method::POST, &format!("/subjects/{}/versions?force={is_forced}", segment(subject)), Some(body))
            .await?;
        self.progress.entry(subject).or_default().copied += 1;
        Ok(())
    }

    async fn copy_config(&mut self, name: &'a str, scope: &Scope) -> Result<(), Failure> {
        let Some(config) = &scope.config else { return Ok(()) };
        let own = source::config(self.target, name).await?;
        let is_equal = |own: &Map<String, Json>| config.iter().all(|(key, value)| own.get(key) == Some(value));
        if own.as_ref().is_some_and(is_equal) {
            return Ok(());
        }
        if !scope.versions.is_empty() {
            self.open(name).await?;
        }
        self.change(Method::PUT, &setting_path("config", name), Some(&config.clone().into())).await?;
        self.progress.entry(name).or_default().has_new_settings = true;
        Ok(())
    }

    async fn open(&mut self, subject: &'a str) -> Result<(), Failure> {
        if self.is_dry_run || self.progress.get(subject).is_some_and(|progress| progress.opened.is_some()) {
            return Ok(());
        }
        let before = source::mode(self.target, subject).await?;
        self.set_mode(subject, Some(IMPORT)).await?;
        self.progress.entry(subject).or_default().opened = Some(before);
        Ok(())
    }

    /// Gives a subject the mode of the source, else its own earlier one. `IMPORT` is left from an interrupted run.
    async fn close(&mut self, subject: &'a str, scope: &Scope) -> Result<(), Failure> {
        let opened = self.progress.get(subject).and_then(|progress| progress.opened.clone());
        let (current, before) = match opened {
            Some(before) => (Some(IMPORT.to_owned()), before),
            None => source::mode(self.target, subject).await.map(|mode| (mode.clone(), mode))?,
        };
        let wanted = [&scope.mode, &before].into_iter().flatten().map(String::as_str).find(|mode| *mode != IMPORT);
        if wanted != current.as_deref() {
            self.set_mode(subject, wanted).await?;
        }
        let progress = self.progress.entry(subject).or_default();
        progress.has_new_settings |= wanted != before.as_deref();
        progress.opened = None;
        Ok(())
    }

    async fn set_mode(&self, subject: &str, mode: Option<&str>) -> Result<(), Failure> {
        let path = setting_path("mode", subject);
        match mode {
            Some(mode) => self.change(Method::PUT, &format!("{path}?force=true"), Some(&json!({ "mode": mode }))).await,
            None => self.change(Method::DELETE, &path, None).await,
        }
    }

    async fn change(&self, method: Method, path: &str, body: Option<&Json>) -> Result<(), Failure> {
        if self.is_dry_run { Ok(()) } else { self.target.call(method, path, body).await.map(drop) }
    }

    fn note(&mut self, name: &'a str, outcome: Result<(), Failure>) -> Result<(), Failure> {
        match outcome {
            Err(failure) if matches!(failure.exit, Exit::Unreachable | Exit::Unhealthy) => return Err(failure),
            Err(failure) => _ = self.progress.entry(name).or_default().failure.get_or_insert(failure),
            Ok(()) => {}
        }
        Ok(())
    }

    /// A context has a row only if its settings have changed.
    fn into_rows(mut self) -> Vec<listing::Changed> {
        let done = if self.is_dry_run { "would be copied" } else { "copied" };
        let rows = self.scopes.iter().filter_map(|(name, scope)| {
            let Progress { copied, has_new_settings, failure, .. } =
                self.progress.remove(name.as_str()).unwrap_or_default();
            let has_row = !scope.versions.is_empty() || has_new_settings || failure.is_some();
            let result = match (copied, has_new_settings) {
                (0, false) => "unchanged",
                (0, true) if self.is_dry_run => "settings would be copied",
                (0, true) => "settings copied",
                _ => done,
            };
            let name = if name.is_empty() { ":.:" } else { name };
            let row = json!({ "subject": name, "versions": scope.versions.len(), "copied": copied });
            has_row.then(|| (row, failure.map_or(Ok(result), Err)))
        });
        rows.collect()
    }
}

/// Returns for each context one of its subjects, and the highest id that the source may have given.
fn highest_ids(scopes: &BTreeMap<String, Scope>) -> Vec<(&str, i64)> {
    let mut highest = BTreeMap::new();
    for (name, scope) in scopes {
        for id in scope.versions.values().filter_map(|body| body["id"].as_i64()) {
            let known = highest.entry(context_of(name)).or_insert((id, name.as_str()));
            *known = (id, name.as_str()).max(*known);
        }
    }
    let unread = scopes.iter().filter(|(name, scope)| scope.unread.is_some() && name.as_str() != ":*:");
    let unread: BTreeSet<&str> = unread.map(|(name, _)| context_of(name)).collect();
    let with_margin = highest.into_iter().map(|(context, (id, subject))| {
        let room = i64::from(i32::MAX).saturating_sub(id) / 2;
        (subject, if unread.contains(context) { id + room.clamp(0, UNREAD_IDS) } else { id })
    });
    with_margin.collect()
}

/// Returns all versions, each after those that it refers to.
fn in_order(scopes: &BTreeMap<String, Scope>) -> Vec<Key<'_>> {
    let (mut ordered, mut seen) = (Vec::new(), BTreeSet::new());
    let all = scopes.iter().flat_map(|(name, scope)| scope.versions.keys().map(|number| (name.as_str(), *number)));
    // A version is on the stack twice: before its references are, and again below them.
    let mut stack: Vec<(Key<'_>, bool)> = all.rev().map(|key| (key, false)).collect();
    while let Some((key, has_references_ordered)) = stack.pop() {
        if has_references_ordered {
            ordered.push(key);
        } else if seen.insert(key) {
            stack.push((key, true));
            stack.extend(targets(scopes, key).map(|target| (target, false)));
        }
    }
    ordered
}

/// Returns the versions of the source that a version refers to.
fn targets<'a>(scopes: &'a BTreeMap<String, Scope>, (subject, number): Key<'a>) -> impl Iterator<Item = Key<'a>> {
    references(&scopes[subject].versions[&number], subject).into_iter().filter_map(|reference| {
        let (name, scope) = scopes.get_key_value(&reference.subject)?;
        let number = if reference.version == -1 { *scope.versions.keys().next_back()? } else { reference.version };
        scope.versions.contains_key(&number).then_some((name.as_str(), number))
    })
}

fn about((subject, number): Key<'_>, mut failure: Failure) -> Failure {
    let cause = &failure.problem.what;
    failure.problem.what = harmless(&format!("version {number} of subject `{subject}` is not copied: {cause}"));
    failure
}

fn unparsable((subject, number): Key<'_>, cause: &str) -> Failure {
    let what = format!("version {number} of subject `{subject}` is usable only as a text: {cause}");
    let problem = Problem::error(Code::Data, harmless(&what))
        .why("applications get it by its id; the nodes cannot decode or search its records, or compare a new version with it")
        .fix("register a corrected version while the compatibility level of the subject is NONE");
    Failure::new(problem, Exit::Failed)
}

fn conflict(what: String, fix: &str) -> Failure {
    Failure::new(Problem::error(Code::SafetyCheck, what).fix(harmless(fix)), Exit::Refused)
}
