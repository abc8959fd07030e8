//! The rows that are not encoded yet, as one chunk for each leaf column.
//!
//! The fields of a struct are written in any order. When the struct ends, those that were not written get a null.

use chronik_iceberg::Field;

use crate::chunk::{Cell, Chunk};
use crate::layout::{Layout, Node, ROOT};
use crate::mapping::{
    ERROR_FIELD_ID, HEADERS_FIELD_ID, KEY_FIELD_ID, OFFSET_FIELD_ID, PARTITION_FIELD_ID, RAW_FIELD_ID, SCHEMA_FIELD_ID,
    TIMESTAMP_FIELD_ID,
};
use crate::record::Record;

pub(crate) struct RowGroup {
    pub(crate) layout: Layout,
    /// The complete rows.
    pub(crate) rows: usize,
    pub(crate) bytes: usize,
    /// The bytes of the open row.
    pub(crate) row_bytes: usize,
    chunks: Vec<Chunk>,
    /// For each node, whether it has its value in the struct or item that is open around it.
    is_written: Vec<bool>,
}

/// The columns of a row that say how its value was read.
#[derive(Default)]
pub(crate) struct Remarks {
    pub(crate) schema_id: Option<i32>,
    pub(crate) keeps_raw: bool,
    pub(crate) error: Option<String>,
}

impl RowGroup {
    pub(crate) fn new(fields: &[Field]) -> Self {
        let layout = Layout::of(fields);
        let chunks = layout.leaves.iter().map(Chunk::new).collect();
        Self { is_written: vec![false; layout.nodes.len()], layout, rows: 0, bytes: 0, row_bytes: 0, chunks }
    }

    /// Removes all rows, and returns their chunks.
    pub(crate) fn take(&mut self) -> Vec<Chunk> {
        (self.rows, self.bytes) = (0, 0);
        std::mem::replace(&mut self.chunks, self.layout.leaves.iter().map(Chunk::new).collect())
    }

    #[inline]
    pub(crate) fn is_written(&self, node: usize) -> bool {
        self.is_written[node]
    }

    pub(crate) fn has_written_child(&self, node: usize) -> bool {
        self.layout.nodes[node].children.iter().any(|child| self.is_written[*child])
    }

    /// Returns `None` if the column cannot hold the value.
    #[inline]
    pub(crate) fn write(&mut self, node: usize, cell: Cell<'_>, repetition: u8) -> Option<()> {
        self.row_bytes += self.chunks[self.layout.nodes[node].leaves.start].push(cell, repetition)?;
        self.is_written[node] = true;
        Some(())
    }

    pub(crate) fn end_struct(&mut self, node: usize, repetition: u8) {
        self.fill_children(node, self.layout.nodes[node].definition, repetition);
        self.is_written[node] = node != ROOT;
    }

    /// Ends the item before `index`, and returns the repetition level of this one. `repetition` is that of the list.
    pub(crate) fn begin_item(&mut self, node: usize, index: usize, repetition: u8) -> u8 {
        let Node { definition, repetition: later, .. } = self.layout.nodes[node];
        if index == 0 {
            return repetition;
        }
        self.fill_children(node, definition + 1, if index == 1 { repetition } else { later });
        later
    }

    pub(crate) fn end_items(&mut self, node: usize, count: usize, repetition: u8) {
        if count == 0 {
            return self.end_struct(node, repetition);
        }
        self.begin_item(node, count, repetition);
        self.is_written[node] = true;
    }

    /// Returns whether the last `count` keys of a map all differ.
    pub(crate) fn has_distinct_keys(&self, node: usize, count: usize) -> bool {
        count < 2 || self.chunks[self.layout.nodes[node].leaves.start].ends_with_distinct(count)
    }

    /// Removes the values of the open row.
    pub(crate) fn discard_row(&mut self) {
        self.chunks.iter_mut().filter(|chunk| chunk.rows > self.rows).for_each(|chunk| chunk.truncate(self.rows));
        self.is_written.fill(false);
        self.row_bytes = 0;
    }

    /// Adds the columns that every table has. A timestamp that microseconds cannot count is null: see [`Record::flaws`].
    pub(crate) fn end_row(&mut self, record: &Record<'_>, remarks: &Remarks) {
        for (id, cell) in [
            (PARTITION_FIELD_ID, Some(Cell::Integer(record.partition.into()))),
            (OFFSET_FIELD_ID, Some(Cell::Integer(record.offset.into()))),
            (
                TIMESTAMP_FIELD_ID,
                (record.timestamp_ms != -1).then(|| Cell::Integer(i128::from(record.timestamp_ms) * 1000)),
            ),
            (KEY_FIELD_ID, record.key.map(Cell::Bytes)),
            (SCHEMA_FIELD_ID, remarks.schema_id.map(|id| Cell::Integer(id.into()))),
            (RAW_FIELD_ID, record.value.filter(|_| remarks.keeps_raw).map(Cell::Bytes)),
            (ERROR_FIELD_ID, remarks.error.as_ref().map(|error| Cell::Bytes(error.as_bytes()))),
        ] {
            if let Some(cell) = cell {
                self.write(self.layout.node(id), cell, 0);
            }
        }
        self.write_headers(record);
        self.end_struct(ROOT, 0);
        self.rows += 1;
        self.bytes += std::mem::take(&mut self.row_bytes);
    }

    fn write_headers(&mut self, record: &Record<'_>) {
        let list = self.layout.node(HEADERS_FIELD_ID);
        // A node stands before its children.
        let (element, keys, values) = (list + 1, list + 2, list + 3);
        for (index, (key, value)) in record.headers.iter().enumerate() {
            let repetition = self.begin_item(list, index, 0);
            self.write(keys, Cell::Bytes(String::from_utf8_lossy(key).as_bytes()), repetition);
            if let Some(value) = value {
                self.write(values, Cell::Bytes(value), repetition);
            }
            self.end_struct(element, repetition);
        }
        self.end_items(list, record.headers.len(), 0);
    }

    #[inline]
    fn fill_children(&mut self, node: usize, definition: u8, repetition: u8) {
        for &child in &self.layout.nodes[node].children {
            if !std::mem::take(&mut self.is_written[child]) {
                for chunk in &mut self.chunks[self.layout.nodes[child].leaves.clone()] {
                    self.row_bytes += chunk.push_levels(definition, repetition);
                }
            }
        }
    }
}
