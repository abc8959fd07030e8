//! The responses that describe the cluster, its indices and their fields.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::error::Error;
use super::node::Node;
use super::{names, parameters};
use crate::fields::{Fields, Types};
use crate::glob::Glob;
use crate::limits::PATTERN_BYTES_MAX;

/// The version of the API that clients are told. Clients choose the form of their requests by it.
const API_VERSION: &str = "8.0.0";
/// A mapping nests a field at most this deep; the rest of its path stays one name.
const NESTING_MAX: usize = 20;
/// The names in the `fields` of `_field_caps`.
const WANTED_MAX: usize = 256;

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
/// The first of the columns with sizes.
const CAT_SIZES: usize = 8;

/// The response to `_cat/indices`.
#[derive(Debug, Clone)]
pub struct IndexTable {
    rows: Vec<[String; 10]>,
    /// Indices into the rows.
    columns: Vec<usize>,
    has_heading: bool,
}

impl IndexTable {
    /// Reads the parameters `h`, `s`, `v`, `bytes` and `format`.
    ///
    /// # Errors
    ///
    /// One of them has a value that is not supported.
    pub fn new(indices: &[IndexSummary], parameters: &[(&str, &str)]) -> Result<Self, Error> {
        let mut table =
            Self { rows: indices.iter().map(cat_row).collect(), columns: (0..10).collect(), has_heading: false };
        let column = |name: &str| {
            let unknown =
                || Error::illegal(format!("[{name}] is not a column; the columns are: {}", CAT_COLUMNS.join(", ")));
            CAT_COLUMNS.iter().position(|column| *column == name).ok_or_else(unknown)
        };
        let mut unit = "b";
        for &(name, text) in parameters {
            match (name, text) {
                ("v", _) => table.has_heading = text != "false",
                ("h", _) => {
                    table.columns = text.split(',').take(CAT_COLUMNS.len()).map(column).collect::<Result<_, _>>()?
                }
                ("s", _) => {
                    for key in text.rsplit(',').take(CAT_COLUMNS.len()) {
                        let (name, order) = key.split_once(':').unwrap_or((key, "asc"));
                        table.sort(column(name)?, order == "desc");
                    }
                }
                ("bytes", "b") => unit = "",
                ("format", "json" | "text" | "txt") => {}
                ("bytes" | "format", _) => return Err(Error::illegal(format!("[{name}={text}] is not supported"))),
                _ => {}
            }
        }
        table.rows.iter_mut().flat_map(|row| &mut row[CAT_SIZES..]).for_each(|size| size.push_str(unit));
        Ok(table)
    }

    /// Returns the table for `format=json`.
    pub fn json(&self) -> Value {
        let object =
            |row: &[String; 10]| self.columns.iter().map(|&at| (CAT_COLUMNS[at], &*row[at])).collect::<Value>();
        self.rows.iter().map(object).collect()
    }

    /// Returns the table as aligned lines.
    pub fn text(&self) -> String {
        let heading = self.has_heading.then(|| CAT_COLUMNS.map(str::to_owned));
        let rows = || heading.iter().chain(&self.rows);
        let widths: [usize; 10] = std::array::from_fn(|column| rows().map(|row| row[column].len()).max().unwrap_or(0));
        let line = |row: &[String; 10]| {
            let cells: Vec<String> = self.columns.iter().map(|&at| format!("{:1$}", row[at], widths[at])).collect();
            format!("{}\n", cells.join(" ").trim_end())
        };
        rows().map(line).collect()
    }

    fn sort(&mut self, column: usize, descends: bool) {
        self.rows.sort_by(|left, right| {
            let [left, right] = [left, right].map(|row| (row[column].parse::<u64>().ok(), &row[column]));
            if descends { right.cmp(&left) } else { left.cmp(&right) }
        });
    }
}

fn cat_row(index: &IndexSummary) -> [String; 10] {
    let [total, one] =
        [index.size_bytes.saturating_mul(index.replicas.into()), index.size_bytes].map(|bytes| bytes.to_string());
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

/// Returns the `fields` of a request to `_field_caps`, from its URL or its body, with commas between them.
///
/// # Errors
///
/// They are missing or too many, or the body has another key that would change the response.
pub fn wanted_fields(body: &[u8], parameter: Option<&str>) -> Result<String, Error> {
    let body = parameters::parse_object(body)?.into();
    let body = Node::root(&body);
    // Elasticsearch does not promise to apply an `index_filter` either.
    body.check_keys("fields", "index_filter")?;
    let wanted = parameter
        .map_or_else(|| body.required("fields")?.texts().map(|names| names.join(",")), |text| Ok(text.to_owned()))?;
    if wanted.split(',').count() > WANTED_MAX || wanted.split(',').any(|name| name.len() > PATTERN_BYTES_MAX) {
        return Err(Error::illegal(format!(
            "[fields] has more than {WANTED_MAX} names, or a very long one: use a wildcard"
        )));
    }
    Ok(wanted)
}

/// Returns the response to `_field_caps`. `wanted` is the result of [`wanted_fields`].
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
