//! Splits characters into rows and cells (RFC 4180). The crate `csv` accepts a quote that is never closed, and would send the
//! rest of such a file as one cell.

use super::CsvError;
use super::characters::Characters;

const ROW_BYTES_MAX: usize = 256 << 20;
/// Four times the columns of a spreadsheet.
const CELLS_MAX: usize = 1 << 16;
const QUOTING: &str = "put the whole cell in quotes, and write each quote within it twice";

#[derive(Clone, Copy, Debug)]
pub(super) struct Dialect {
    pub(super) separator: char,
    /// Spaces after a separator belong to no cell.
    pub(super) skips_spaces: bool,
}

#[derive(Debug)]
pub(super) struct Row {
    /// The line on which it begins.
    pub(super) line: u64,
    pub(super) cells: Vec<String>,
}

pub(super) struct Rows<'a> {
    pub(super) characters: Characters<'a>,
    pub(super) dialect: Dialect,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    Plain,
    Quoted,
    /// After a quote that ends the cell, unless a second one follows.
    Quote,
    Closed,
}

impl Row {
    /// Returns the number of cells that are not blank.
    pub(super) fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !trimmed(cell).is_empty()).count()
    }
}

impl Rows<'_> {
    /// Skips the lines before `line`, whatever quotes they have.
    pub(super) fn skip_to(&mut self, line: u64) -> Result<(), CsvError> {
        while self.characters.line < line && self.characters.read()?.is_some() {}
        Ok(())
    }

    /// Returns the next row that is not blank.
    pub(super) fn read(&mut self) -> Result<Option<Row>, CsvError> {
        loop {
            match self.read_any()? {
                Some(row) if row.filled() == 0 => {}
                row => return Ok(row),
            }
        }
    }

    fn read_any(&mut self) -> Result<Option<Row>, CsvError> {
        let line = self.characters.line;
        let (mut cells, mut cell, mut state, mut bytes) = (Vec::new(), String::new(), State::Start, 0);
        while let Some(character) = self.characters.read()? {
            bytes += character.len_utf8();
            if bytes > ROW_BYTES_MAX || cells.len() >= CELLS_MAX {
                let what = format!("the row has more than {} MiB or {CELLS_MAX} cells", ROW_BYTES_MAX >> 20);
                return Err(CsvError::new(line, what, "look for a quote that is not closed"));
            }
            state = match (state, character) {
                (State::Quoted, '"') => State::Quote,
                (State::Quoted, _) | (State::Quote, '"') => {
                    cell.push(character);
                    State::Quoted
                }
                (_, '\r' | '\n') => break,
                _ if character == self.dialect.separator => {
                    cells.push(std::mem::take(&mut cell));
                    State::Start
                }
                (State::Start, '"') => State::Quoted,
                (State::Start, ' ') if self.dialect.skips_spaces && !cells.is_empty() => State::Start,
                // Files that were joined have a byte order mark each.
                (State::Start, '\u{feff}') if cells.is_empty() => State::Start,
                (State::Quote | State::Closed, ' ' | '\t') => State::Closed,
                (State::Quote | State::Closed, _) => {
                    return Err(CsvError::new(
                        line,
                        format!("cell {} goes on after its closing quote", cells.len() + 1),
                        QUOTING,
                    ));
                }
                (State::Start | State::Plain, _) => {
                    cell.push(character);
                    State::Plain
                }
            };
        }
        if state == State::Quoted {
            return Err(CsvError::new(line, format!("the quote of cell {} is never closed", cells.len() + 1), QUOTING));
        }
        cells.push(cell);
        Ok((bytes > 0).then_some(Row { line, cells }))
    }
}

/// Removes white space, and the Ctrl-Z with which DOS programs end a file.
pub(super) fn trimmed(cell: &str) -> &str {
    cell.trim_matches(|character: char| character.is_whitespace() || character == '\x1a')
}
