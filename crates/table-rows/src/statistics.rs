//! The counts and bounds of a column in one file. Readers skip a file by them, so a wrong bound hides rows.

use chronik_iceberg::{ColumnStatistics, Type};

use crate::chunk::{Cell, Chunk, Values};

#[derive(Clone, Default)]
pub(crate) struct Statistics {
    pub(crate) values: usize,
    entries: usize,
    nans: usize,
    /// The lowest and the highest value. Only one of the three is used.
    integers: Option<(i128, i128)>,
    reals: Option<(f64, f64)>,
    /// Cut to one byte more than a bound has, which keeps their order and shows that they were longer.
    bytes: Option<(Vec<u8>, Vec<u8>)>,
}

impl Statistics {
    pub(crate) fn add(&mut self, chunk: &Chunk, bound_bytes: usize) {
        let count = chunk.value_count();
        self.values += count;
        self.entries += chunk.definitions.len();
        match &chunk.values {
            Values::Int(values) => self.add_integers(values),
            Values::Long(values) => self.add_integers(values),
            _ => (0..count).for_each(|index| self.add_cell(chunk.value(index), bound_bytes)),
        }
    }

    /// Encodes the bounds as in appendix D of Iceberg's specification.
    pub(crate) fn finish(self, kind: &Type, bound_bytes: usize) -> ColumnStatistics {
        let (lower_bound, upper_bound) = match (self.integers, self.reals, self.bytes) {
            (Some((low, high)), ..) => (Some(integer_bound(low, kind)), Some(integer_bound(high, kind))),
            // Engines disagree on where NaN sorts, and on whether -0 equals 0.
            (_, Some((low, high)), _) if self.nans == 0 => {
                (Some(real_bound(if low == 0.0 { -0.0 } else { low }, kind)), Some(real_bound(high + 0.0, kind)))
            }
            (.., Some((low, high))) if *kind == Type::String => {
                (Some(text_prefix(&low, bound_bytes).into()), upper_text(&high, bound_bytes))
            }
            (.., Some((low, high))) if *kind == Type::Binary => {
                (Some(prefix(&low, bound_bytes).into()), upper_binary(high, bound_bytes))
            }
            _ => (None, None),
        };
        ColumnStatistics {
            size_bytes: None,
            value_count: Some(self.entries as i64),
            null_count: Some((self.entries - self.values) as i64),
            nan_count: matches!(kind, Type::Float | Type::Double).then_some(self.nans as i64),
            lower_bound,
            upper_bound,
        }
    }

    fn add_integers<T: Copy + Ord + Into<i128>>(&mut self, values: &[T]) {
        for number in values.iter().copied().min().into_iter().chain(values.iter().copied().max()) {
            extend(&mut self.integers, number.into());
        }
    }

    #[inline]
    fn add_cell(&mut self, cell: Cell<'_>, bound_bytes: usize) {
        match cell {
            Cell::Boolean(value) => extend(&mut self.integers, value.into()),
            Cell::Integer(number) => extend(&mut self.integers, number),
            Cell::Real(number) if number.is_nan() => self.nans += 1,
            Cell::Real(number) => extend(&mut self.reals, number),
            Cell::Bytes(bytes) => {
                let bytes = prefix(bytes, bound_bytes.saturating_add(1));
                let (low, high) = self.bytes.get_or_insert_with(|| (bytes.to_vec(), bytes.to_vec()));
                if bytes > high.as_slice() {
                    bytes.clone_into(high);
                } else if bytes < low.as_slice() {
                    bytes.clone_into(low);
                }
            }
        }
    }
}

fn extend<T: Copy + PartialOrd>(range: &mut Option<(T, T)>, value: T) {
    let (low, high) = range.get_or_insert((value, value));
    if value > *high {
        *high = value;
    } else if value < *low {
        *low = value;
    }
}

fn integer_bound(number: i128, kind: &Type) -> Vec<u8> {
    match kind {
        Type::Boolean => vec![number as u8],
        Type::Int | Type::Date => (number as i32).to_le_bytes().to_vec(),
        Type::Decimal { .. } => {
            let sign_bits = number.leading_zeros().max(number.leading_ones()) as usize;
            number.to_be_bytes()[(sign_bits - 1) / 8..].to_vec()
        }
        _ => (number as i64).to_le_bytes().to_vec(),
    }
}

fn real_bound(number: f64, kind: &Type) -> Vec<u8> {
    if *kind == Type::Float { (number as f32).to_le_bytes().to_vec() } else { number.to_le_bytes().to_vec() }
}

fn prefix(bytes: &[u8], length: usize) -> &[u8] {
    &bytes[..bytes.len().min(length)]
}

fn text_prefix(bytes: &[u8], length: usize) -> &str {
    prefix(bytes, length).utf8_chunks().next().map_or("", |chunk| chunk.valid())
}

/// A text that is cut gets a higher last character. There is no bound if it has only the highest.
fn upper_text(high: &[u8], length: usize) -> Option<Vec<u8>> {
    let text = text_prefix(high, length);
    if text.len() == high.len() {
        return Some(high.to_vec());
    }
    let (end, next) = text.char_indices().rev().find_map(|(at, last)| Some((at, (last..=char::MAX).nth(1)?)))?;
    Some(format!("{}{next}", &text[..end]).into_bytes())
}

fn upper_binary(mut high: Vec<u8>, length: usize) -> Option<Vec<u8>> {
    if high.len() > length {
        let last = high[..length].iter().rposition(|byte| *byte < u8::MAX)?;
        high[last] += 1;
        high.truncate(last + 1);
    }
    Some(high)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortened_bounds_enclose_all_values() {
        let mut random = fastrand::Rng::with_seed(1);
        let characters = ['\0', 'a', '\u{7f}', 'é', '\u{d7ff}', '\u{ffff}', char::MAX];
        for kind in [Type::String, Type::Binary].iter().cycle().take(20_000) {
            let values = [random.usize(..8), random.usize(..8)].map(|length| match kind {
                Type::String => (0..length).filter_map(|_| random.choice(characters)).collect::<String>().into_bytes(),
                _ => (0..length).filter_map(|_| random.choice([0, 254, 255])).collect(),
            });
            let mut statistics = Statistics::default();
            values.iter().for_each(|value| statistics.add_cell(Cell::Bytes(value), 5));
            let ColumnStatistics { lower_bound: Some(low), upper_bound: high, .. } = statistics.finish(kind, 5) else {
                panic!()
            };
            assert!(values.iter().all(|value| low <= *value && high.iter().all(|high| value <= high)), "{values:?}");
            for bound in high.iter().chain([&low]) {
                assert!(bound.len() <= 6 && (*kind == Type::Binary || str::from_utf8(bound).is_ok()));
            }
        }
    }

    #[test]
    fn a_decimal_bound_has_as_few_bytes_as_keep_its_sign() {
        let bounds = [0, -1, 127, 128, -128, -129]
            .map(|number| integer_bound(number, &Type::Decimal { precision: 9, scale: 2 }));
        assert_eq!(bounds, [&[0][..], &[255], &[127], &[0, 128], &[128], &[255, 127]]);
    }
}
