//! The offsets and timestamps outside of which a query has no hit in a partition.

use std::ops::{Range, RangeInclusive};

use crate::offsets;
use crate::query::{Coordinate, Expr};

pub(super) struct Scope {
    pub(super) offsets: Range<i64>,
    pub(super) timestamps: RangeInclusive<i64>,
}

impl Scope {
    const EVERYTHING: Self = Self { offsets: 0..i64::MAX, timestamps: i64::MIN..=i64::MAX };
    const NOTHING: Self = Self { offsets: 0..0, timestamps: RangeInclusive::new(i64::MAX, i64::MIN) };

    pub(super) fn of(expr: &Expr, partition: i32) -> Self {
        Self::with_sign(expr, partition, false)
    }

    fn with_sign(expr: &Expr, partition: i32, is_negated: bool) -> Self {
        match expr {
            Expr::Not(inner) => Self::with_sign(inner, partition, !is_negated),
            Expr::All(parts) | Expr::Any(parts) => {
                let scopes = parts.iter().map(|part| Self::with_sign(part, partition, is_negated));
                match matches!(expr, Expr::All(_)) != is_negated {
                    true => scopes.fold(Self::EVERYTHING, Self::intersection),
                    false => scopes.fold(Self::NOTHING, Self::hull),
                }
            }
            Expr::Position(Coordinate::Partition, range) if range.contains(&partition.into()) == is_negated => {
                Self::NOTHING
            }
            Expr::Position(Coordinate::Offset, range) if !is_negated => {
                Self { offsets: *range.start()..range.end().saturating_add(1), ..Self::EVERYTHING }
            }
            Expr::Position(Coordinate::Timestamp, range) if !is_negated => {
                Self { timestamps: range.clone(), ..Self::EVERYTHING }
            }
            _ => Self::EVERYTHING,
        }
    }

    fn intersection(self, other: Self) -> Self {
        let (left, right) = (self.timestamps, other.timestamps);
        let timestamps = *left.start().max(right.start())..=*left.end().min(right.end());
        let offsets = offsets::intersection(&self.offsets, &other.offsets);
        if offsets.is_empty() || timestamps.is_empty() { Self::NOTHING } else { Self { offsets, timestamps } }
    }

    fn hull(self, other: Self) -> Self {
        let (left, right) = (self.timestamps, other.timestamps);
        let timestamps = *left.start().min(right.start())..=*left.end().max(right.end());
        Self { offsets: offsets::hull(&self.offsets, &other.offsets), timestamps }
    }
}
