//! A tagged field in DescribeShareGroupOffsets: the unfinished records of a share partition by their state.
//!
//! ```text
//! request, in a group        empty, or one byte to get the unread partitions without figures
//! response, in a partition   in_flight, waiting, archiving, dead, deleted, ready, then the reason for which dead letters are held
//! ```
//! The numbers are big-endian with 64 bits, and −1 stands for none. A broker that does not know the field ignores it.
//!
//! The same tag in AlterShareGroupOffsets is [`LossAcceptance`].

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_103;
const NUMBER_BYTES: usize = 6 * size_of::<i64>();

/// The records of one partition in one share group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueFigures {
    /// Locked by members; none if the leader has not answered.
    pub in_flight: Option<i64>,
    /// Waiting for their next delivery.
    pub waiting: i64,
    /// Given up, and not in the dead-letter topic yet.
    pub archiving: i64,
    /// Given up and archived since the group's last reset.
    pub dead: i64,
    /// Deleted while unfinished, since an operator last accepted the loss.
    pub deleted: i64,
    /// The next fetches can get them. None if the lag tells the number, as in a partition without transactions.
    pub ready: Option<i64>,
    /// Why the leader cannot write dead letters.
    pub hold: Option<String>,
}

impl QueueFigures {
    /// Returns the field with which a client asks for the figures.
    pub fn question() -> TaggedFields {
        field(Vec::new())
    }

    /// Returns the field with which a client asks only for the added partitions that the group has not read yet.
    pub fn unread_question() -> TaggedFields {
        field(vec![0])
    }

    /// The same for a copy of the group, which also needs its position in a partition that has had no record since it began.
    /// Only a partition with [deleted](QueueFigures::deleted) records gets figures, and only that one.
    pub fn stored_question() -> TaggedFields {
        field(vec![1])
    }

    pub fn stored_are_asked_for(fields: &TaggedFields) -> bool {
        fields.iter().any(|field| field.tag() == TAG && field.data()[..] == [1])
    }

    pub fn are_asked_for(fields: &TaggedFields) -> bool {
        fields.iter().any(|field| field.tag() == TAG && field.data().is_empty())
    }

    /// True for all three questions.
    pub fn unread_are_asked_for(fields: &TaggedFields) -> bool {
        fields.iter().any(|field| field.tag() == TAG)
    }

    pub fn to_fields(&self) -> TaggedFields {
        let numbers = [
            self.in_flight.unwrap_or(-1),
            self.waiting,
            self.archiving,
            self.dead,
            self.deleted,
            self.ready.unwrap_or(-1),
        ];
        field(
            numbers
                .into_iter()
                .flat_map(i64::to_be_bytes)
                .chain(self.hold.as_deref().unwrap_or_default().bytes())
                .collect(),
        )
    }

    /// Returns none if the field is missing or too short.
    pub fn from_fields(fields: &TaggedFields) -> Option<QueueFigures> {
        let (numbers, hold) = fields.iter().find(|field| field.tag() == TAG)?.data().split_at_checked(NUMBER_BYTES)?;
        let mut numbers = numbers.as_chunks::<8>().0.iter().copied().map(i64::from_be_bytes);
        Some(QueueFigures {
            in_flight: numbers.next().filter(|count| *count >= 0),
            waiting: numbers.next()?,
            archiving: numbers.next()?,
            dead: numbers.next()?,
            deleted: numbers.next()?,
            ready: numbers.next().filter(|count| *count >= 0),
            hold: (!hold.is_empty()).then(|| String::from_utf8_lossy(hold).into_owned()),
        })
    }
}

/// The field with which AlterShareGroupOffsets accepts the loss of a group's deleted records, and changes no offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LossAcceptance {
    /// The offsets that were accepted; 0 in a request.
    pub offsets: i64,
}

impl LossAcceptance {
    pub fn to_fields(self) -> TaggedFields {
        field(self.offsets.to_be_bytes().to_vec())
    }

    /// Returns none if the field is missing or too short.
    pub fn from_fields(fields: &TaggedFields) -> Option<LossAcceptance> {
        let bytes = fields.iter().find(|field| field.tag() == TAG)?.data().first_chunk::<8>()?;
        Some(LossAcceptance { offsets: i64::from_be_bytes(*bytes) })
    }
}

fn field(data: Vec<u8>) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes::Bytes::from(data))]).unwrap_or_default()
}
