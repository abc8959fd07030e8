//! The logical types whose JSON differs from that of the underlying type.

use super::decimal::{Decimal, PRECISION_MAX};
use super::model::Kind;
use crate::calendar::{NANOS_PER_DAY, Notation};
use crate::json::{Json, Object};

#[derive(Clone, Copy, Debug)]
pub(super) enum Logical {
    Decimal(Decimal),
    Time {
        notation: Notation,
        unit_nanos: i128,
    },
    /// A UUID in a fixed type of 16 bytes.
    Uuid,
}

impl Logical {
    /// Returns `None` for an unknown or invalid logical type: the specification says to use the underlying type then.
    pub(super) fn of(kind: &Kind, properties: &Object) -> Option<Self> {
        let time = |notation, unit_nanos| Some(Self::Time { notation, unit_nanos });
        match (properties.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
                let precision = properties.get("precision")?.as_number()?;
                let scale = properties.get("scale").map_or(Some(0), Json::as_number)?;
                let is_valid = (1..=PRECISION_MAX).contains(&precision) && scale <= precision;
                is_valid.then_some(Self::Decimal(Decimal { precision, scale }))
            }
            ("uuid", Kind::Fixed(16)) => Some(Self::Uuid),
            ("date", Kind::Int) => time(Notation::Date, NANOS_PER_DAY),
            ("time-millis", Kind::Int) => time(Notation::Time, 1_000_000),
            ("time-micros", Kind::Long) => time(Notation::Time, 1000),
            ("timestamp-millis", Kind::Long) => time(Notation::Utc, 1_000_000),
            ("timestamp-micros", Kind::Long) => time(Notation::Utc, 1000),
            ("timestamp-nanos", Kind::Long) => time(Notation::Utc, 1),
            ("local-timestamp-millis", Kind::Long) => time(Notation::Local, 1_000_000),
            ("local-timestamp-micros", Kind::Long) => time(Notation::Local, 1000),
            ("local-timestamp-nanos", Kind::Long) => time(Notation::Local, 1),
            _ => None,
        }
    }
}
