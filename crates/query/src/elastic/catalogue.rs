//! The responses that describe the cluster, its indices and their fields.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::names;
use crate::fields::{Fields, Types};
use crate::glob::Glob;

/// The version of the API that clients are told. Clients choose the form of their requests by it.
const API_VERSION: &str = "8.0.0";
/// A mapping nests a field at most this deep; the rest of its path stays one name.
const NESTING_MAX: usize = 20;

/// A topic that the caller may read.
#[derive(Debug, Clone, Default)]
pub struct IndexSummary {
    /// The name of the topic.
    pub name: String,
    /// The id of the topic, as text.
    pub id: String,
    /// `green`, `yellow` (a replica is out of sync) or `red` (a partition has no leader).
    pub health: &'static str,
    /// The number of partitions.
    pub partitions: u32,
    /// The replication factor.
    pub replicas: u32,
    /// The offsets between the starts and the ends of the logs.
    pub records: u64,
    /// The size of one replica of all partitions.
    pub size_bytes: u64,
}

/// Returns the response to `GET /`.
pub fn info(node_name: &str, cluster_id: &str) -> Value {
    let version = json!({
        "number": API_VERSION, "build_flavor": "default", "build_type": "chronik", "build_hash": "unknown",
        "build_date": "1970-01-01T00:00:00.000Z", "build_snapshot": false, "lucene_version": "0.0.0",
        "minimum_wire_compatibility_version": API_VERSION, "minimum_index_compatibility_version": API_VERSION,
    });
    let tagline = concat!("Chronik ", env!("CARGO_PKG_VERSION"), ", with a subset of the Elasticsearch API");
    json!({"name": node_name, "cluster_name": cluster_id, "cluster_uuid": cluster_id, "version": version, "tagline": tagline})
}

/// Returns the response to `_cluster/health`: the worst health of the topics.
pub fn cluster_health(cluster_id: &str, nodes: usize, indices: &[IndexSummary]) -> Value {
    let status = ["red", "yellow"].into_iter().find(|health| indices.iter().any(|index| index.health == *health));
    let sum = |of: fn(&IndexSummary) -> u64| indices.iter().map(of).sum::<u64>();
    json!({
        "cluster_name": cluster_id, "status": status.unwrap_or("green"), "timed_out": false,
        "number_of_nodes": nodes, "number_of_data_nodes": nodes,
        "active_primary_shards": sum(|index| index.partitions.into()),
        "active_shards": sum(|index| u64::from(index.partitions) * u64::from(index.replicas)),
        "relocating_shards": 0, "initializing_shards": 0, "unassigned_shards": 0, "delayed_unassigned_shards": 0,
        "number_of_pending_tasks": 0, "number_of_in_flight_fetch": 0, "task_max_waiting_in_queue_millis": 0,
        "active_shards_percent_as_number": 100.0,
    })
}

const CAT_COLUMNS: [&str; 10] =
    ["health", "status", "index", "uuid", "pri", "rep", "docs.count", "docs.deleted", "store.size", "pri.store.size"];

/// Returns the response to `_cat/indices?format=json`.
pub fn cat_indices(indices: &[IndexSummary]) -> Value {
    indices.iter().map(|index| CAT_COLUMNS.into_iter().zip(cat_row(index)).collect::<Value>()).collect()
}

/// Returns the response to `_cat/indices`; with the parameter `v`, it has a heading.
pub fn cat_indices_text(indices: &[IndexSummary], has_heading: bool) -> String {
    let rows: Vec<[String; 10]> =
        has_heading.then(|| CAT_COLUMNS.map(str::to_owned)).into_iter().chain(indices.iter().map(cat_row)).collect();
    let widths: [usize; 10] = std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    let line = |row: &[String; 10]| {
        let cells: Vec<String> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        format!("{}\n", cells.join(" ").trim_end())
    };
    rows.iter().map(line).collect()
}

fn cat_row(index: &IndexSummary) -> [String; 10] {
    let [total, one] =
        [index.size_bytes.saturating_mul(index.replicas.into()), index.size_bytes].map(|bytes| format!("{bytes}b"));
    let [primaries, copies, records] =
        [index.partitions.into(), index.replicas.saturating_sub(1).into(), index.records]
            .map(|count: u64| count.to_string());
    [
        index.health.into(),
        "open".into(),
        index.name.clone(),
        index.id.clone(),
        primaries,
        copies,
        records,
        "0".into(),
        total,
        one,
    ]
}

/// Returns the response to `_mapping`, from the fields of each topic ([`Request::lists_fields`](crate::Request)).
pub fn mapping(indices: &[(&str, &Fields)]) -> Value {
    let of_index = |fields: &Fields| {
        let mut root = json!({});
        for (name, kind) in typed_names(fields) {
            let node = name.splitn(NESTING_MAX, '.').fold(&mut root, |node, segment| &mut node["properties"][segment]);
            node["type"] = kind.into();
            if kind == "text" {
                node["fields"] = json!({"keyword": {"type": "keyword"}});
            }
        }
        json!({"mappings": root})
    };
    indices.iter().map(|(name, fields)| (*name, of_index(fields))).collect()
}

/// Returns the response to `_field_caps`. `wanted` is the parameter `fields`.
pub fn field_caps(indices: &[(&str, &Fields)], wanted: &str) -> Value {
    let globs: Vec<Glob> = wanted.split(',').map(Glob::with_stars).collect();
    let mut indices_by_type: BTreeMap<String, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
    for (index, fields) in indices {
        for (name, kind) in typed_names(fields) {
            let keyword = (kind == "text").then(|| (format!("{name}.keyword"), "keyword"));
            for (name, kind) in [(name.to_owned(), kind)].into_iter().chain(keyword) {
                if globs.iter().any(|glob| glob.matches(name.as_bytes())) {
                    indices_by_type.entry(name).or_default().entry(kind).or_default().push(index);
                }
            }
        }
    }
    let capabilities = |types: &BTreeMap<&str, Vec<&str>>| -> Value {
        let of_type = |(kind, indices): (&&str, &Vec<&str>)| {
            let mut capability =
                json!({"type": kind, "searchable": true, "aggregatable": *kind != "text", "metadata_field": false});
            if types.len() > 1 {
                capability["indices"] = json!(indices);
            }
            ((*kind).to_owned(), capability)
        };
        types.iter().map(of_type).collect()
    };
    let fields: Map<String, Value> =
        indices_by_type.iter().map(|(name, types)| (name.clone(), capabilities(types))).collect();
    json!({"indices": indices.iter().map(|(name, _)| name).collect::<Vec<_>>(), "fields": fields})
}

/// A field with several types gets the one that holds all its values.
fn typed_names(fields: &Fields) -> BTreeMap<&str, &'static str> {
    let kinds =
        [(Types::TEXT, "text"), (Types::FLOAT, "double"), (Types::INTEGER, "long"), (Types::BOOLEAN, "boolean")];
    let typed =
        fields.iter().filter_map(|(name, types)| Some((name, kinds.iter().find(|(kind, _)| types.contains(*kind))?.1)));
    let own = [
        (names::TIMESTAMP, "date"),
        (names::KEY, "keyword"),
        (names::VALUE, "text"),
        (names::PARTITION, "integer"),
        (names::OFFSET, "long"),
    ];
    typed.chain(own).collect()
}
