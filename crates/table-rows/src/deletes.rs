//! Position delete files: each row names a data file, and the position of a dead row in it.

use bytes::Bytes;
use chronik_iceberg::{DELETE_FILE_PATH_ID, DELETE_POSITION_ID, Schema};

use crate::chunk::{Cell, Chunk};
use crate::error::FileError;
use crate::file::{FileWriter, ParquetFile};
use crate::input::{InputFile, guarded};

const GROUP_ROWS: usize = 1 << 20;
const CHUNK_ROWS: usize = 4096;

/// Sorts the deletes, as Iceberg demands. Returns `None` if there are none.
pub fn write_deletes(deletes: &mut [(&str, u64)]) -> Result<Option<ParquetFile>, FileError> {
    if deletes.is_empty() {
        return Ok(None);
    }
    deletes.sort_unstable();
    let mut file = FileWriter::new(&Schema::position_deletes().fields)?;
    for group in deletes.chunks(GROUP_ROWS) {
        file.write_row_group(&mut |_, sink| {
            group.chunks(CHUNK_ROWS).try_for_each(|rows| {
                let (mut chunk, id) = (Chunk::new(sink.leaf), sink.leaf.id);
                for &(path, position) in rows {
                    let cell = if id == DELETE_POSITION_ID {
                        Cell::Integer(position.into())
                    } else {
                        Cell::Bytes(path.as_bytes())
                    };
                    chunk.push(cell, 0).ok_or_else(|| FileError::other_type(id))?;
                }
                sink.write(chunk)
            })
        })?;
    }
    file.finish().map(Some)
}

/// Calls `each` with the path and the position of every delete.
pub fn read_deletes(file: Bytes, each: &mut dyn FnMut(&str, u64)) -> Result<(), FileError> {
    guarded(|| {
        InputFile::open(file)?.scan([DELETE_FILE_PATH_ID, DELETE_POSITION_ID], &mut |cells| {
            let [Some(Cell::Bytes(path)), Some(Cell::Integer(position @ 0..))] = cells else {
                return Err(FileError::damaged("a position delete lacks its path or its position"));
            };
            each(str::from_utf8(path).map_err(FileError::damaged)?, position as u64);
            Ok(())
        })
    })
}
