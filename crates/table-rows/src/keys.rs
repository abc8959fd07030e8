//! Reads the keys of a data file, from which the writer of an upsert table finds the row of each key again.

use bytes::Bytes;

use crate::chunk::Cell;
use crate::error::FileError;
use crate::input::{InputFile, guarded};
use crate::mapping::{ERROR_FIELD_ID, KEY_FIELD_ID, OFFSET_FIELD_ID, PARTITION_FIELD_ID};

/// The record that a row comes from. A row that another program has inserted can have -1 as partition and offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowKey<'a> {
    pub position: u64,
    pub partition: i32,
    pub offset: i64,
    pub key: Option<&'a [u8]>,
    pub is_bad: bool,
}

/// Calls `each` for every row, in their order.
pub fn read_keys(file: Bytes, each: &mut dyn FnMut(RowKey<'_>)) -> Result<(), FileError> {
    let (ids, mut position) = ([PARTITION_FIELD_ID, OFFSET_FIELD_ID, KEY_FIELD_ID, ERROR_FIELD_ID], 0);
    guarded(|| {
        InputFile::open(file)?.scan(ids, &mut |[partition, offset, key, error]| {
            let key = match key {
                None => None,
                Some(Cell::Bytes(key)) => Some(key),
                Some(_) => return Err(FileError::other_type(KEY_FIELD_ID)),
            };
            let (partition, offset) = (number(partition, PARTITION_FIELD_ID)?, number(offset, OFFSET_FIELD_ID)?);
            each(RowKey { position, partition, offset, key, is_bad: error.is_some() });
            position += 1;
            Ok(())
        })
    })
}

fn number<T: TryFrom<i128>>(cell: Option<Cell<'_>>, id: i32) -> Result<T, FileError> {
    let Cell::Integer(number) = cell.unwrap_or(Cell::Integer(-1)) else { return Err(FileError::other_type(id)) };
    number.try_into().map_err(|_| FileError::other_type(id))
}
