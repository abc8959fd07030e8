//! Turns the keys of `[tier]` and `[backup]` into the settings of the object store.

use std::mem::discriminant;
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::Duration;

use chronik_runtime::config::TierConfig;
use chronik_runtime::config::backup::BackupConfig;
use chronik_tier::{Location, StoreConfig, Variables};

use crate::problem::{Code, Place, Problem};
use crate::schema::tier::{CACHE_SIZE, CONCURRENCY, CREDENTIALS_FILE, ENDPOINT, PROFILE, REGION, REQUEST_TIMEOUT, URL};
use crate::schema::{DATA_DIR, DATA_DIRS, DISK_RESERVE, Key, WAL_DIR, backup};
use crate::settings::Settings;
use crate::value::Value;

/// A store or a disk that hangs must not keep the node from starting, just for a warning.
const LINKS_WAIT: Duration = Duration::from_secs(3);

pub(crate) fn of_node(settings: &Settings, problems: &mut Vec<Problem>) -> TierConfig {
    TierConfig { store: config(settings, None, problems), cache_bytes: settings.bytes(&CACHE_SIZE) as usize }
}

pub(crate) fn is_on(settings: &Settings, key: &Key) -> bool {
    settings.entry(key).value == Some(Value::Boolean(true))
}

pub(crate) fn continuous_backup(settings: &Settings, problems: &mut Vec<Problem>) -> Option<BackupConfig> {
    let (location, restores_if_empty) =
        (backup_location(settings, problems), is_on(settings, &backup::RESTORE_IF_EMPTY));
    let source = location_of(settings, &backup::RESTORE_FROM, problems);
    let place = |key: &Key| Place::Given(settings.entry(key).origin.to_string());
    let (is_continuous, never_starts_empty) =
        (is_on(settings, &backup::CONTINUOUS), is_on(settings, &backup::NEVER_START_EMPTY));
    let mut contradict = |holds: bool, key: &Key, what: &str, why: &str, fix: &str| {
        let what = format!("`{}` {what}", key.path());
        problems.extend(holds.then(|| Problem::error(Code::Contradiction, what).at(place(key)).why(why).fix(fix)));
    };
    contradict(
        restores_if_empty && !is_continuous,
        &backup::RESTORE_IF_EMPTY,
        "needs `backup.continuous`",
        "the restored cluster takes the journal over, and has to continue it",
        "set `continuous = true`; for a drill, remove both keys and set `restore_from`",
    );
    contradict(
        never_starts_empty && !restores_if_empty,
        &backup::NEVER_START_EMPTY,
        "needs `backup.restore_if_empty`",
        "without that key, an empty cluster does not look for its journal before it serves clients",
        "set `restore_if_empty = true`, or switch both keys off",
    );
    // `of_node` reports the problems of `[tier]`.
    let store = config(settings, location, &mut Vec::new()).filter(|_| is_continuous);
    let source = source.and_then(|source| config(settings, Some(source), &mut Vec::new()));
    contradict(
        source.is_some() && restores_if_empty,
        &backup::RESTORE_FROM,
        "and `backup.restore_if_empty` exclude each other",
        "an empty cluster restores one journal: that of another cluster, or its own",
        "remove one of the keys",
    );
    contradict(
        source.as_ref().zip(store.as_ref()).is_some_and(|(source, store)| source.location == store.location),
        &backup::RESTORE_FROM,
        "names the store of this cluster's own journal",
        "the journal there belongs to the other cluster",
        "remove `continuous`, or set another `backup.url`",
    );
    if is_continuous && [&backup::URL, &URL].iter().all(|key| settings.entry(key).value.is_none()) {
        let problem = Problem::error(Code::Missing, "`backup.continuous` has no object store");
        problems.push(problem.at(place(&backup::CONTINUOUS)).fix("set `url` in [backup] or in [tier]"));
    }
    if let Some(directory) = store.as_ref().and_then(enclosing_directory) {
        let what = format!("the continuous backup lies inside the node's directory {}", directory.display());
        problems.push(
            Problem::warning(Code::Contradiction, what)
                .at(place(&backup::CONTINUOUS))
                .why("the backup is lost when that directory is lost, or is emptied for a restore")
                .fix("set `url` in [backup] to a bucket, or to a directory on another machine"),
        );
    }
    Some(BackupConfig {
        store: store.or_else(|| source.clone())?,
        is_continuous,
        source,
        interval_ms: settings.duration_ms(&backup::INTERVAL),
        base_interval_ms: settings.duration_ms(&backup::BASE_INTERVAL),
        keep_ms: settings.duration_ms(&backup::KEEP),
        hold_ms: settings.duration_ms(&backup::HOLD),
        check_interval_ms: settings.duration_ms(&backup::CHECK_INTERVAL),
        restores_if_empty,
        never_starts_empty,
        allows_wider_access: is_on(settings, &backup::ALLOW_WIDER_ACCESS),
    })
}

/// Returns the directory of the node in which `store` lies, by their paths or through symbolic links.
fn enclosing_directory(store: &StoreConfig) -> Option<PathBuf> {
    let Location::Directory(path) = store.location.clone() else { return None };
    let (directories, (tell, told)) = (store.node_directories.clone(), mpsc::channel());
    let find = move || {
        let real = path.ancestors().find_map(|above| above.canonicalize().ok())?;
        directories.into_iter().find(|directory| {
            std::path::absolute(directory).is_ok_and(|directory| path.starts_with(directory))
                || directory.canonicalize().is_ok_and(|directory| real.starts_with(directory))
        })
    };
    std::thread::Builder::new().spawn(move || tell.send(find())).ok()?;
    told.recv_timeout(LINKS_WAIT).ok()?
}

/// Returns the place that `backup.url` names.
pub(crate) fn backup_location(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Location> {
    location_of(settings, &backup::URL, problems)
}

/// [`continuous_backup`] reports a malformed URL.
pub(crate) fn backup_directory(settings: &Settings) -> Option<PathBuf> {
    let Location::Directory(path) = backup_location(settings, &mut Vec::new())? else { return None };
    Some(path)
}

fn location_of(settings: &Settings, key: &Key, problems: &mut Vec<Problem>) -> Option<Location> {
    let entry = settings.entry(key);
    let refuse = |why: &str| {
        let problem = Problem::error(Code::Malformed, format!("`{}` is malformed", key.path()))
            .at(Place::Given(entry.origin.to_string()));
        problems.push(problem.why(why).fix("write it like s3://bucket/prefix or file:///mnt/nfs/chronik"));
    };
    entry.value.as_ref()?.to_string().parse::<Location>().map_err(refuse).ok()
}

/// Returns the store at `location`, or else the one that `tier.url` names.
pub(crate) fn config(
    settings: &Settings,
    location: Option<Location>,
    problems: &mut Vec<Problem>,
) -> Option<StoreConfig> {
    let text = |key: &Key| settings.entry(key).value.as_ref().map(Value::to_string);
    let mut refuse = |key: &Key, why: &str, example: &str| {
        // Without the value, which may contain a password by mistake.
        let place = Place::Given(settings.entry(key).origin.to_string());
        let problem = Problem::error(Code::Malformed, format!("`{}` is malformed", key.path()));
        problems.push(problem.at(place).why(why).fix(format!("write it like {example}")));
    };
    if let Some(Err(why)) = text(&ENDPOINT).as_deref().map(StoreConfig::check_endpoint) {
        refuse(&ENDPOINT, why, "https://minio.example.com:9000");
    }
    let parse = |url: String| {
        url.parse()
            .map_err(|why| {
                refuse(
                    &URL,
                    why,
                    "s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///mnt/nfs/chronik",
                )
            })
            .ok()
    };
    let location = location.or_else(|| text(&URL).and_then(parse))?;
    // The endpoint and the credentials of one provider must not reach another.
    let configured = text(&URL).or_else(|| text(&backup::URL)).and_then(|url| url.parse::<Location>().ok());
    let is_foreign =
        |other: &Location| !matches!(other, Location::Directory(_)) && discriminant(other) != discriminant(&location);
    let applies = !configured.as_ref().is_some_and(is_foreign);
    let text = |key: &Key| text(key).filter(|_| applies);
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    Some(StoreConfig {
        location,
        endpoint: text(&ENDPOINT),
        region: text(&REGION),
        profile: text(&PROFILE),
        credentials_file: text(&CREDENTIALS_FILE).map(PathBuf::from),
        timeout_ms: settings.duration_ms(&REQUEST_TIMEOUT),
        concurrency: settings.integer(&CONCURRENCY) as usize,
        variables: Variables::select(variables),
        node_directories: node_directories(settings),
        reserve_bytes: settings.bytes(&DISK_RESERVE),
    })
}

fn node_directories(settings: &Settings) -> Vec<PathBuf> {
    let single = [&DATA_DIR, &WAL_DIR].into_iter().filter_map(|key| crate::settings::text(settings, key));
    let mut directories = Vec::from_iter(single.map(PathBuf::from));
    if let Some(listed) = &settings.entry(&DATA_DIRS).value {
        directories.extend(listed.items(|_| true).iter().map(PathBuf::from));
    }
    directories
}
