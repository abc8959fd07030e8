//! Records inside a batch: building them, reading them within bounds, and checking them before they are stored.

mod builder;
mod check;
mod inflate;
mod marker;
mod reader;
mod rebuild;
mod restore;
mod schema_ids;
mod thin;
mod unpack;
mod walk;

pub use builder::{BatchBuilder, Header, OwnedBatch, put_varint};
pub use check::{
    Checked, Fault, FaultKind, Faults, Rules, check, decompress, decompress_into, first_since, first_within,
};
pub use marker::{marker_batch, marker_of};
pub use reader::{Record, RecordError, Records, read, read_from, take_varint};
pub use rebuild::{Codec, rebuild};
pub use restore::{RESTORE_PREFIX, check_restored, restored_batch, restored_from, restored_in_epoch};
pub use schema_ids::{AcceptedIds, SchemaId, check_with_ids};
pub use thin::{dated_filler, filler, marker_filler, trim_filler};
pub(crate) use thin::{header_of, thin};
pub use unpack::decompress_bytes;
