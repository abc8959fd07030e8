//! The options that read CSV.

use clap::{Args, value_parser};

use crate::record_text::csv::{Charset, CsvOptions};

#[derive(Debug, Args)]
#[command(next_help_heading = "CSV")]
pub(crate) struct CsvArguments {
    /// Files are CSV with a header. A row becomes a JSON object of texts; an export, or a file with just the columns key and
    /// value, has whole records
    #[arg(long, conflicts_with_all = ["json", "whole", "delimiter", "value", "key", "key_separator", "tombstone"])]
    pub(super) csv: bool,
    /// Column with the key
    #[arg(long, value_name = "NAME", requires = "csv")]
    key_column: Option<String>,
    /// Column with the value [default: all columns, as a JSON object]
    #[arg(long, value_name = "NAME", requires = "csv", conflicts_with = "json_column")]
    value_column: Option<String>,
    /// Column whose cells are numbers, booleans or other JSON, and not text (repeatable)
    #[arg(long, value_name = "NAME", requires = "csv")]
    json_column: Vec<String>,
    /// Character between cells (\t for a tab) [default: comma, semicolon, tab or |, as the file has it]
    #[arg(long, value_name = "CHARACTER", requires = "csv", value_parser = separator)]
    separator: Option<char>,
    /// Line with the names of the columns [default: the first, or the first below a title]
    #[arg(long, value_name = "N", requires = "csv", value_parser = value_parser!(u32).range(1..))]
    header_line: Option<u32>,
    /// Encoding of files without a byte order mark [default: utf-8]
    #[arg(long, value_enum, ignore_case = true, requires = "csv")]
    charset: Option<Charset>,
}

impl CsvArguments {
    /// Returns none without `--csv`.
    pub(super) fn options(&self, empty_is_null: bool) -> Option<CsvOptions> {
        self.csv.then(|| CsvOptions {
            separator: self.separator,
            header_line: self.header_line.map(u64::from),
            charset: self.charset,
            key_column: self.key_column.clone(),
            value_column: self.value_column.clone(),
            json_columns: self.json_column.clone(),
            empty_is_null,
        })
    }
}

fn separator(text: &str) -> Result<char, &'static str> {
    match text.as_bytes() {
        br"\t" | b"tab" => Ok('\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(char::from(*byte)),
        _ => Err(r"write one ASCII character other than a quote, or \t for a tab"),
    }
}
