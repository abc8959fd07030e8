//! Remembers the URLs of the cluster's journal, and lets the journal at each former one name the present one (ADR 0124).

use std::convert::Infallible;
use std::io;
use std::mem::discriminant;
use std::path::Path;
use std::time::Duration;

use chronik_backup::successor::{self, Former};
use chronik_client::Cluster;
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_tier::backup::Repository;
use chronik_tier::{Location, Store, StoreConfig, read_local, replace_local};
use chronik_units::text::harmless;
use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::journal::{Journal, STORE_PATIENCE};

/// In `metadata` of the data directory. Each line has an endpoint, which may be empty, a space and a URL. The last is the newest.
const FILE: &str = "journal-urls";
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const LEADER_POLL: Duration = Duration::from_secs(1);
const NO_JOURNAL: &str =
    "the node finds no journal there. It was deleted or moved, is not mounted, or needs other settings";
const OTHER_SERVICE: &str = "the node no longer has the endpoint and the credentials of that store";

#[derive(Clone, PartialEq, Eq)]
struct Place {
    endpoint: String,
    url: String,
}

/// Adds the present URL to the file, and returns whether that has it. Call it once the cluster has a point there.
pub(crate) async fn remember(journal: &Journal) -> bool {
    let own = Place::of(&journal.config.store);
    let add = move |places: &mut Vec<Place>| {
        places.retain(|place| *place != own);
        places.push(own);
    };
    edit(journal, add).await.is_ok()
}

/// Notes a pause of the journal if the last run had its URL at another endpoint. The mark of the URL does not show that.
pub(crate) async fn note_other_endpoint(journal: &Journal) {
    let (own, places) = (Place::of(&journal.config.store), edit(journal, |_| ()).await.unwrap_or_default());
    *journal.has_paused.lock() |= places.last().is_some_and(|last| last.url == own.url && *last != own);
}

/// Gives each former journal its note. `known_ms` is the time of the last point that the node knew at its start.
pub(crate) async fn name_successor(journal: &Journal, cluster: &Cluster, known_ms: Option<i64>) -> Infallible {
    let mut task = Move { journal, cluster, url: journal.config.store.location.to_string(), known_ms };
    let had_other_url = *journal.has_paused.lock() && !*journal.had_journal.lock();
    let former = task.former().await;
    if had_other_url && former.is_empty() {
        warn!(
            "`backup.url` has changed, and the node does not know the former one. A restore from there may seem complete: remove it from all saved files"
        );
    }
    loop {
        task.note_all().await;
        if former.is_empty() || journal.node.cluster.is_none() {
            match std::future::pending::<Infallible>().await {}
        }
        // A node that still has the former URL ends the note if it leads, and may never return.
        let place = loop {
            sleep(LEADER_POLL).await;
            let url = task.writers_url().await.filter(|url| *url != task.url);
            if let Some(place) = former.iter().find(|place| Some(&place.url) == url.as_ref()) {
                break place.clone();
            }
        };
        let _ = edit(journal, move |places| places.push(place)).await;
    }
}

/// Gives the node's own journal a note while the metadata leader writes another or none: that node may not know this one.
pub(crate) async fn name_leaders_journal(journal: &Journal, cluster: &Cluster, repository: &Repository) -> Infallible {
    let mut noted = None;
    while journal.node.cluster.is_some() {
        sleep(LEADER_POLL).await;
        if !*journal.has_paused.lock() {
            noted = None;
        } else if let Some(status) = journal.writers_status(cluster).await {
            let leader = Some((journal.node.metadata.log_progress().term, status.url.clone()));
            if status.url != repository.store.url() && *journal.had_journal.lock() && leader != noted {
                match Box::pin(successor::name(repository, &journal.node.cluster_id, None, &status.url)).await {
                    Ok(_) => noted = leader,
                    // The status reports that the nodes differ.
                    Err(_) => sleep(STORE_PATIENCE).await,
                }
            }
        }
    }
    std::future::pending().await
}

struct Move<'a> {
    journal: &'a Journal,
    cluster: &'a Cluster,
    url: String,
    /// The last time at which the cluster is known to have written a former journal.
    known_ms: Option<i64>,
}

impl Move<'_> {
    /// Tries until no former journal needs a note.
    async fn note_all(&mut self) {
        let mut pause = PAUSE_MIN;
        while let former @ [_, ..] = &self.former().await[..] {
            while !self.has_moved().await {
                sleep(LEADER_POLL).await;
            }
            let mut failure = None;
            for place in former.iter().cloned() {
                match Box::pin(self.note(&place)).await {
                    Err(cause) => failure = Some(harmless(&format!("{}: {cause}", place.describe()))),
                    Ok(Former::Growing) if !self.has_moved().await => {}
                    Ok(_) => _ = edit(self.journal, move |places| places.retain(|other| *other != place)).await,
                }
            }
            let earlier = std::mem::replace(&mut *self.journal.former_failure.lock(), failure.clone());
            if let Some(failure) = failure.filter(|_| earlier.is_none()) {
                warn!(
                    "a former journal does not name the new one, so a restore from it would seem complete: {failure}"
                );
            }
            sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
        }
        *self.journal.former_failure.lock() = None;
    }

    /// Reads the file each time, since an operator may delete it.
    async fn former(&self) -> Vec<Place> {
        if *self.journal.had_journal.lock() {
            remember(self.journal).await;
        }
        // A node never writes to the journal that it restores from.
        let config = &self.journal.config;
        let kept = [Some(&config.store), config.source.as_ref()].map(|store| store.map(Place::of));
        loop {
            match edit(self.journal, |_| ()).await {
                Ok(places) => {
                    return places.into_iter().filter(|place| !kept.iter().flatten().any(|it| it == place)).collect();
                }
                Err(error) => {
                    *self.journal.former_failure.lock() = Some(format!("metadata/{FILE} cannot be read: {error}"))
                }
            }
            sleep(STORE_PATIENCE).await;
        }
    }

    /// During a rolling restart, the metadata leader may still write the former journal.
    async fn has_moved(&mut self) -> bool {
        self.writers_url().await.is_some_and(|url| url == self.url)
    }

    async fn writers_url(&mut self) -> Option<String> {
        let status = self.journal.writers_status(self.cluster).await.filter(|status| status.writing_ms.is_some())?;
        if status.url != self.url {
            self.known_ms = Some(now_ms());
        }
        Some(status.url)
    }

    async fn note(&self, place: &Place) -> Result<Former, String> {
        let config = place.store_config(&self.journal.config.store)?;
        let store = Store::open(&config).map_err(|error| error.to_string())?.with_patience(STORE_PATIENCE);
        let found =
            successor::name(&Repository::new(store), &self.journal.node.cluster_id, self.known_ms, &self.url).await;
        let found = found.map_err(|error| error.to_string())?;
        match found {
            Former::Noted => info!(former = place.url, "the former journal now names the new one"),
            Former::Missing => return Err(NO_JOURNAL.to_owned()),
            Former::Growing | Former::Taken => {
                info!(former = place.url, "the node leaves the former journal to a later writer")
            }
        }
        Ok(found)
    }
}

impl Place {
    fn of(config: &StoreConfig) -> Place {
        Place { endpoint: config.service_endpoint().unwrap_or_default().to_owned(), url: config.location.to_string() }
    }

    fn describe(&self) -> String {
        if self.endpoint.is_empty() { self.url.clone() } else { format!("{} at {}", self.url, self.endpoint) }
    }

    /// The node contacts no service but the one that its configuration names.
    fn store_config(&self, own: &StoreConfig) -> Result<StoreConfig, &'static str> {
        let location: Location = self.url.parse()?;
        if matches!(location, Location::Directory(_)) {
            return Ok(StoreConfig { timeout_ms: own.timeout_ms, ..StoreConfig::new(location) });
        }
        if discriminant(&location) != discriminant(&own.location) || self.endpoint != Place::of(own).endpoint {
            return Err(OTHER_SERVICE);
        }
        Ok(StoreConfig { location, ..own.clone() })
    }
}

/// Returns the places after the change.
async fn edit(journal: &Journal, change: impl FnOnce(&mut Vec<Place>) + Send + 'static) -> io::Result<Vec<Place>> {
    let directory = journal.node.config.data_dir.join("metadata");
    on_another_thread(move || edit_file(&directory, change)).await
}

fn edit_file(directory: &Path, change: impl FnOnce(&mut Vec<Place>)) -> io::Result<Vec<Place>> {
    static EDITING: Mutex<()> = Mutex::new(());
    let _editing = EDITING.lock();
    let text = String::from_utf8_lossy(&read_local(directory, FILE)?).into_owned();
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    let stored = Vec::from_iter(lines.map(|(endpoint, url)| Place { endpoint: endpoint.into(), url: url.into() }));
    let mut places = stored.clone();
    change(&mut places);
    if places != stored {
        let lines = Vec::from_iter(places.iter().map(|place| format!("{} {}\n", place.endpoint, place.url)));
        replace_local(directory, FILE, lines.concat().as_bytes())?;
    }
    Ok(places)
}
