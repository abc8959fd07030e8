//! The entries of one leaf column that wait to be encoded.

use chronik_iceberg::Type;
use parquet::basic::Type as Physical;

use crate::layout::{Leaf, physical};

/// A value on its way into a column. It fits every column of its kind that is wide enough.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) enum Cell<'a> {
    Boolean(bool),
    /// Also days, microseconds, and the unscaled value of a decimal.
    Integer(i128),
    Real(f64),
    Bytes(&'a [u8]),
}

pub(crate) struct Chunk {
    /// One for each entry that is not null.
    pub(crate) values: Values,
    pub(crate) definitions: Vec<u8>,
    /// Empty outside lists and maps.
    pub(crate) repetitions: Vec<u8>,
    /// The definition level of a value.
    pub(crate) definition: u8,
    /// The rows that have begun.
    pub(crate) rows: usize,
    is_repeated: bool,
    fixed_length: Option<usize>,
    /// For a decimal, the lowest number with too many digits.
    decimal_end: Option<u128>,
}

pub(crate) enum Values {
    Boolean(Vec<bool>),
    Int(Vec<i32>),
    Long(Vec<i64>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    /// Value N is `data[offsets[N]..offsets[N + 1]]`.
    Bytes {
        data: Vec<u8>,
        offsets: Vec<u32>,
    },
}

impl Chunk {
    pub(crate) fn new(leaf: &Leaf) -> Self {
        let (physical, fixed_length) = physical(&leaf.kind);
        let values = match physical {
            Physical::BOOLEAN => Values::Boolean(Vec::new()),
            Physical::INT32 => Values::Int(Vec::new()),
            Physical::INT64 => Values::Long(Vec::new()),
            Physical::FLOAT => Values::Float(Vec::new()),
            Physical::DOUBLE => Values::Double(Vec::new()),
            _ => Values::Bytes { data: Vec::new(), offsets: vec![0] },
        };
        let decimal_end = match leaf.kind {
            Type::Decimal { precision, .. } => Some(10u128.saturating_pow(precision.into())),
            _ => None,
        };
        let Leaf { definition, is_repeated, .. } = *leaf;
        Self {
            values,
            definitions: Vec::new(),
            repetitions: Vec::new(),
            definition,
            rows: 0,
            is_repeated,
            fixed_length,
            decimal_end,
        }
    }

    /// Returns the bytes that the entry takes at most; `None`, without a change, if the column cannot hold the value.
    #[inline]
    pub(crate) fn push(&mut self, cell: Cell<'_>, repetition: u8) -> Option<usize> {
        let mut bytes = 8;
        match (&mut self.values, cell) {
            (_, Cell::Integer(number)) if self.decimal_end.is_some_and(|end| number.unsigned_abs() >= end) => {
                return None;
            }
            (Values::Boolean(values), Cell::Boolean(value)) => values.push(value),
            (Values::Int(values), Cell::Integer(number)) => values.push(number.try_into().ok()?),
            (Values::Long(values), Cell::Integer(number)) => values.push(number.try_into().ok()?),
            (Values::Float(values), Cell::Real(number)) => values.push(number as f32),
            (Values::Double(values), Cell::Real(number)) => values.push(number),
            (Values::Bytes { data, offsets }, Cell::Integer(number)) if self.decimal_end.is_some() => {
                bytes = append(data, offsets, &number.to_be_bytes()[16 - self.fixed_length?..])?;
            }
            (Values::Bytes { data, offsets }, Cell::Bytes(value))
                if self.fixed_length.is_none_or(|length| length == value.len()) =>
            {
                bytes = append(data, offsets, value)?;
            }
            _ => return None,
        }
        Some(bytes + self.push_levels(self.definition, repetition))
    }

    /// Adds a null, if `definition` is below that of a value. Returns the bytes that the entry takes.
    #[inline]
    pub(crate) fn push_levels(&mut self, definition: u8, repetition: u8) -> usize {
        self.definitions.push(definition);
        self.rows += usize::from(repetition == 0);
        if self.is_repeated {
            self.repetitions.push(repetition);
        }
        1 + usize::from(self.is_repeated)
    }

    /// Removes the entries after the first `rows` rows.
    pub(crate) fn truncate(&mut self, rows: usize) {
        let mut count = self.value_count();
        while self.rows > rows {
            count -= usize::from(self.definitions.pop() == Some(self.definition));
            self.rows -= usize::from(self.repetitions.pop().unwrap_or(0) == 0);
        }
        match &mut self.values {
            Values::Boolean(values) => cut(values, count),
            Values::Int(values) => cut(values, count),
            Values::Long(values) => cut(values, count),
            Values::Float(values) => cut(values, count),
            Values::Double(values) => cut(values, count),
            Values::Bytes { data, offsets } => {
                cut(data, offsets[count] as usize);
                cut(offsets, count + 1);
            }
        }
        cut(&mut self.definitions, usize::MAX);
        cut(&mut self.repetitions, usize::MAX);
    }

    pub(crate) fn value_count(&self) -> usize {
        match &self.values {
            Values::Boolean(values) => values.len(),
            Values::Int(values) => values.len(),
            Values::Long(values) => values.len(),
            Values::Float(values) => values.len(),
            Values::Double(values) => values.len(),
            Values::Bytes { offsets, .. } => offsets.len() - 1,
        }
    }

    #[inline]
    pub(crate) fn value(&self, index: usize) -> Cell<'_> {
        match &self.values {
            Values::Boolean(values) => Cell::Boolean(values[index]),
            Values::Int(values) => Cell::Integer(values[index].into()),
            Values::Long(values) => Cell::Integer(values[index].into()),
            Values::Float(values) => Cell::Real(values[index].into()),
            Values::Double(values) => Cell::Real(values[index]),
            Values::Bytes { data, offsets } => {
                let bytes = &data[offsets[index] as usize..offsets[index + 1] as usize];
                self.decimal_end.and_then(|_| from_big_endian(bytes)).map_or(Cell::Bytes(bytes), Cell::Integer)
            }
        }
    }

    /// Returns whether the last `count` values all differ. NaN counts as equal to every value.
    pub(crate) fn ends_with_distinct(&self, count: usize) -> bool {
        let end = self.value_count();
        let mut cells: Vec<_> = (end - count..end).map(|index| self.value(index)).collect();
        if cells.iter().any(|cell| matches!(cell, Cell::Real(number) if number.is_nan())) {
            return false;
        }
        cells.sort_unstable_by(|left, right| left.partial_cmp(right).expect("no value is NaN"));
        cells.windows(2).all(|pair| pair[0] != pair[1])
    }
}

/// Reads an integer in two's complement.
pub(crate) fn from_big_endian(bytes: &[u8]) -> Option<i128> {
    let sign = -i128::from(bytes.first().is_some_and(|byte| *byte >= 0x80));
    bytes.iter().try_fold(sign, |number, byte| (number << 8 >> 8 == number).then(|| number << 8 | i128::from(*byte)))
}

#[inline]
fn append(data: &mut Vec<u8>, offsets: &mut Vec<u32>, value: &[u8]) -> Option<usize> {
    offsets.push((data.len() + value.len()).try_into().ok()?);
    data.extend_from_slice(value);
    Some(4 + value.len())
}

/// Also frees the memory of a large row. Otherwise bad records could make every column keep the size of one.
fn cut<T>(items: &mut Vec<T>, length: usize) {
    items.truncate(length);
    items.shrink_to(2 * items.len() + 64);
}
