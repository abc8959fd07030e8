//! The columns of a table as Parquet stores them (Iceberg specification, appendix A).
//!
//! Parquet stores only the leaves of the tree. Each entry of a leaf has a definition level, which counts the optional and
//! repeated fields on its path that are present, and a repetition level: the depth of the list in which it begins a new
//! item, or 0 for a new row.

use std::ops::Range;
use std::sync::Arc;

use chronik_iceberg::{Field, Type};
use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::errors::ParquetError;
use parquet::schema::types::{Type as ParquetType, TypePtr};
use rustc_hash::FxHashMap;

/// The index and the field ID of the row itself.
pub(crate) const ROOT: usize = 0;
pub(crate) const ROOT_ID: i32 = 0;

pub(crate) struct Layout {
    pub(crate) nodes: Vec<Node>,
    pub(crate) leaves: Vec<Leaf>,
    by_id: FxHashMap<i32, usize>,
}

/// A field at any depth.
#[derive(Default)]
pub(crate) struct Node {
    /// The definition level at which the field is not null. The items of a list or map exist at the next.
    pub(crate) definition: u8,
    /// The lists and maps on the path, with the field itself.
    pub(crate) repetition: u8,
    pub(crate) children: Vec<usize>,
    pub(crate) leaves: Range<usize>,
}

#[derive(Clone)]
pub(crate) struct Leaf {
    pub(crate) id: i32,
    pub(crate) kind: Type,
    pub(crate) definition: u8,
    pub(crate) is_repeated: bool,
}

impl Layout {
    pub(crate) fn of(fields: &[Field]) -> Self {
        let mut layout = Self { nodes: Vec::new(), leaves: Vec::new(), by_id: FxHashMap::default() };
        layout.add(&Field::required(ROOT_ID, "", Type::Struct(fields.to_vec())), 0, 0);
        layout
    }

    /// Returns the index of a field that the table has.
    pub(crate) fn node(&self, id: i32) -> usize {
        self.by_id[&id]
    }

    fn add(&mut self, field: &Field, outer_definition: u8, outer_repetition: u8) -> usize {
        let repeats = u8::from(matches!(field.kind, Type::List(_) | Type::Map(..)));
        let (definition, repetition) = (outer_definition + u8::from(!field.required), outer_repetition + repeats);
        let (index, first_leaf) = (self.nodes.len(), self.leaves.len());
        self.nodes.push(Node::default());
        self.by_id.insert(field.id, index);
        let children: Vec<_> =
            field.kind.children().into_iter().map(|child| self.add(child, definition + repeats, repetition)).collect();
        if children.is_empty() {
            self.leaves.push(Leaf { id: field.id, kind: field.kind.clone(), definition, is_repeated: repetition > 0 });
        }
        self.nodes[index] = Node { definition, repetition, children, leaves: first_leaf..self.leaves.len() };
        index
    }
}

pub(crate) fn parquet_schema(fields: &[Field]) -> Result<TypePtr, ParquetError> {
    let fields = fields.iter().map(parquet_type).collect::<Result<_, _>>()?;
    ParquetType::group_type_builder("table").with_fields(fields).build().map(Arc::new)
}

/// Returns the physical type of a primitive, and its length if that is fixed.
pub(crate) fn physical(kind: &Type) -> (Physical, Option<usize>) {
    let fixed = |length: u32| (Physical::FIXED_LEN_BYTE_ARRAY, Some(length as usize));
    match kind {
        Type::Boolean => (Physical::BOOLEAN, None),
        Type::Int | Type::Date | Type::Decimal { precision: ..=9, .. } => (Physical::INT32, None),
        Type::Long | Type::Time | Type::Timestamp | Type::Timestamptz | Type::Decimal { precision: ..=18, .. } => {
            (Physical::INT64, None)
        }
        Type::Float => (Physical::FLOAT, None),
        Type::Double => (Physical::DOUBLE, None),
        Type::Decimal { precision, .. } => fixed((10i128.saturating_pow((*precision).into()).ilog2() + 2).div_ceil(8)),
        Type::Uuid => fixed(16),
        Type::Fixed(length) => fixed(*length),
        _ => (Physical::BYTE_ARRAY, None),
    }
}

fn parquet_type(field: &Field) -> Result<TypePtr, ParquetError> {
    let repetition = if field.required { Repetition::REQUIRED } else { Repetition::OPTIONAL };
    let children: Vec<_> = field.kind.children().into_iter().map(parquet_type).collect::<Result<_, _>>()?;
    let repeated = |name, fields| {
        ParquetType::group_type_builder(name).with_repetition(Repetition::REPEATED).with_fields(fields).build()
    };
    let fields = match field.kind {
        Type::Struct(_) => children,
        Type::List(_) => vec![Arc::new(repeated("list", children)?)],
        Type::Map(..) => vec![Arc::new(repeated("key_value", children)?)],
        _ => return primitive(field, repetition).map(Arc::new),
    };
    let group = ParquetType::group_type_builder(&field.name).with_repetition(repetition).with_id(Some(field.id));
    group.with_logical_type(logical(&field.kind)).with_fields(fields).build().map(Arc::new)
}

fn primitive(field: &Field, repetition: Repetition) -> Result<ParquetType, ParquetError> {
    let (physical, length) = physical(&field.kind);
    let mut builder = ParquetType::primitive_type_builder(&field.name, physical)
        .with_length(length.map_or(-1, |length| length as i32));
    if let Type::Decimal { precision, scale } = field.kind {
        builder = builder.with_precision(precision.into()).with_scale(scale.into());
    }
    builder.with_repetition(repetition).with_id(Some(field.id)).with_logical_type(logical(&field.kind)).build()
}

fn logical(kind: &Type) -> Option<LogicalType> {
    Some(match *kind {
        Type::Decimal { precision, scale } => LogicalType::decimal(scale.into(), precision.into()),
        Type::Date => LogicalType::Date,
        Type::Time => LogicalType::time(false, TimeUnit::MICROS),
        Type::Timestamp => LogicalType::timestamp(false, TimeUnit::MICROS),
        Type::Timestamptz => LogicalType::timestamp(true, TimeUnit::MICROS),
        Type::String => LogicalType::String,
        Type::Uuid => LogicalType::Uuid,
        Type::List(_) => LogicalType::List,
        Type::Map(..) => LogicalType::Map,
        _ => return None,
    })
}
