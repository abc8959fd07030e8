//! Finds the separator and the header in the first rows of a file.

use super::characters::{Characters, Charset};
use super::rows::{Dialect, Row, Rows};
use super::{CsvError, CsvOptions};

const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
const SAMPLE_ROWS: usize = 50;
const TITLE_ROWS_MAX: usize = 5;

pub(super) struct Layout {
    pub(super) dialect: Dialect,
    pub(super) header_line: u64,
    /// Rows above the header were taken for a title.
    pub(super) has_title: bool,
}

impl Layout {
    /// `head` is the start of the file, after its byte order mark.
    pub(super) fn detect(head: &[u8], charset: Charset, options: &CsvOptions) -> Result<Layout, CsvError> {
        // A wrong byte must not end the sample. The layout depends only on ASCII.
        let charset = if charset == Charset::Utf8 { Charset::Windows1252 } else { charset };
        let declared = declared_separator(Characters::new(Box::new(head), charset));
        let first_line = options.header_line.unwrap_or(1 + u64::from(declared.is_some()));
        let sample = |separator: char, skips_spaces: bool, line: u64| -> Vec<Row> {
            let characters = Characters::new(Box::new(head), charset);
            let mut rows = Rows { characters, dialect: Dialect { separator, skips_spaces } };
            // An error ends the sample, and is reported when the file is read.
            std::iter::from_fn(|| rows.skip_to(line).and_then(|()| rows.read()).ok()?).take(SAMPLE_ROWS).collect()
        };
        let separator = match options.separator.or(declared) {
            Some(separator) => separator,
            None => {
                best(SEPARATORS.map(|separator| (fit(&sample(separator, true, first_line)), separator)), first_line)?
            }
        };
        let rows = sample(separator, true, first_line);
        let below_title = header_below_title(&rows).filter(|_| options.header_line.is_none());
        let header_line = below_title.unwrap_or(first_line);
        let has_spaces = |header: &Row| header.cells[1..].iter().all(|name| name.starts_with(' '));
        let skips_spaces = sample(separator, false, header_line).first().is_some_and(has_spaces);
        Ok(Layout { dialect: Dialect { separator, skips_spaces }, header_line, has_title: below_title.is_some() })
    }
}

/// Reads Excel's first line `sep=;`.
fn declared_separator(mut characters: Characters<'_>) -> Option<char> {
    let start: Vec<char> = std::iter::from_fn(|| characters.read().ok()?).filter(|one| *one != '"').take(6).collect();
    if let ['s', 'e', 'p', '=', separator, '\r' | '\n'] = start[..] { Some(separator) } else { None }
}

/// Returns how many rows have the most frequent number of cells, and that number; `None` if it is 1, also in the header.
fn fit(rows: &[Row]) -> Option<(usize, usize)> {
    let count = |width: usize| rows.iter().filter(|row| row.cells.len() == width).count();
    let from_header = header_below_title(rows).unwrap_or(0);
    let header_width = rows.iter().find(|row| row.line >= from_header)?.cells.len();
    let usual = rows.iter().map(|row| (count(row.cells.len()), row.cells.len())).max();
    usual.filter(|(_, width)| *width > 1).or((header_width > 1).then(|| (count(header_width), header_width)))
}

fn best(mut fits: [(Option<(usize, usize)>, char); 4], line: u64) -> Result<char, CsvError> {
    fits.sort_unstable();
    match fits {
        [.., (None, _)] => Ok(','),
        [.., (Some((second_rows, _)), other), (Some((rows, _)), separator)] if second_rows == rows => {
            let what = format!("both {other:?} and {separator:?} may separate the cells");
            Err(CsvError::new(line, what, "name the separator, such as --separator ';'"))
        }
        [.., (_, separator)] => Ok(separator),
    }
}

/// Returns the line of the first row that fills most columns, if the rows above it are set apart as a title: by an empty line,
/// by the empty cells that a spreadsheet adds, or by `#`.
fn header_below_title(rows: &[Row]) -> Option<u64> {
    let columns = rows.iter().map(Row::filled).max()?;
    let is_comment = |row: &Row| row.cells[0].starts_with('#') && row.filled() < columns;
    let index = rows.iter().position(|row| 2 * row.filled() > columns && !is_comment(row))?;
    let (title, header) = (&rows[index.checked_sub(1)?], &rows[index]);
    let is_apart = header.line > title.line + 1 || title.cells.len() == header.cells.len() || is_comment(title);
    // Otherwise one row with too many cells would turn all rows above it into a title.
    let is_table = rows.get(index + 1).is_some_and(|next| next.cells.len() == header.cells.len());
    (is_apart && is_table && index <= TITLE_ROWS_MAX).then_some(header.line)
}
