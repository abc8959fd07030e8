//! The metadata, write-ahead log and stores on the disks of `data_dirs`, for `cluster empty-disk`: a broker config that is returned only by name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chronik_log::disk::{Disk, RealDisk};
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::config::Config;
use chronik_runtime::config::tables::TablesConfig;
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::api::configs::resources::resource;

const NAME: &str = "chronik.store.directories";
/// A network file system may hang.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The value is null if the disks do not answer.
pub(super) async fn config(
    config: &Arc<Config>,
    image: &Image,
    asked: &DescribeConfigsResource,
) -> Option<ConfigDescription> {
    let is_own = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty();
    asked.configuration_keys.as_deref()?.iter().find(|name| is_own && name.as_str() == NAME)?;
    let (config, places) = (Arc::clone(config), places_of_tables(image));
    let value = tokio::time::timeout(TIMEOUT, on_another_thread(move || lines(&config, &places))).await.ok();
    Some(ConfigDescription {
        name: NAME,
        value,
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type: ConfigType::String,
        documentation: "On each line, a directory of data_dirs, a tab, and data other than replicas that lies in it or on its disk.",
        read_only: true,
        sensitive: false,
    })
}

/// Returns the values that `tables.url` had when the tables were written.
fn places_of_tables(image: &Image) -> Vec<String> {
    let tables = image.tables();
    let heads = tables.names().into_iter().filter_map(|name| tables.table(name)).map(|table| &table.head);
    let urls = heads.filter_map(|head| Some(head.metadata_location.rsplit_once("/metadata/")?.0.rsplit_once('/')?.0));
    BTreeSet::from_iter(urls).into_iter().map(str::to_owned).collect()
}

/// A node with all its directories on one file system cannot give that up, so only the stores within a further directory count
/// there. It blocks.
fn lines(config: &Config, places: &[String]) -> String {
    let stores = [
        ("tiered storage", config.tier.store.as_ref()),
        ("the tables", config.tables.store.as_ref()),
        (
            "the continuous backup",
            config.backup.as_ref().filter(|backup| backup.is_continuous).map(|backup| &backup.store),
        ),
    ];
    let (data_dir, mut lines) = (config.absolute_data_dir(), Vec::new());
    let wal_dir = config.wal_dir.clone().unwrap_or_else(|| data_dir.join("wal"));
    for directory in &config.data_dirs {
        let disk = device(directory);
        let is_elsewhere = |other: &&PathBuf| disk.is_some() && device(other).is_some_and(|id| Some(id) != disk);
        let staying = match std::iter::once(&data_dir).chain(&config.data_dirs).find(is_elsewhere) {
            Some(elsewhere) => {
                let has_metadata = device(&data_dir) == disk;
                if has_metadata {
                    lines.push(format!("{}\tthe metadata in data_dir {}", directory.display(), data_dir.display()));
                }
                // Without `wal_dir`, the log is a part of `data_dir`, unless a link or a mount puts it elsewhere.
                if device(&wal_dir) == disk && (config.wal_dir.is_some() || !has_metadata) {
                    lines.push(format!("{}\tthe write-ahead log in {}", directory.display(), wal_dir.display()));
                }
                elsewhere
            }
            None if *directory == data_dir => continue,
            None => &data_dir,
        };
        for (name, store) in stores {
            if let Some(root) = store.and_then(|store| store.depends_on(directory, staying)) {
                lines.push(format!("{}\t{name} in {}", directory.display(), root.display()));
            }
        }
        let present = config.tables.store.as_ref().and_then(|store| store.depends_on(directory, staying));
        for root in places.iter().filter_map(|url| TablesConfig::place_on_disk(url, directory, staying)) {
            if Some(root.as_path()) != present && root.exists() {
                lines.push(format!("{}\ttables of a former tables.url in {}", directory.display(), root.display()));
            }
        }
    }
    lines.join("\n")
}

/// Returns the ID of the file system of a path. It blocks.
fn device(path: &Path) -> Option<u64> {
    RealDisk.space(path).ok()?.device
}
