//! Decodes a file into characters, and counts its lines. A byte that does not fit is an error, and is never replaced.

use std::io::{BufReader, Bytes, Read};

use clap::ValueEnum;

use super::CsvError;

/// The characters of the bytes 0x80 to 0x9f. All others are those of Latin-1.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";
const SAVE_AS_UTF_8: &str = "save the sheet as \"CSV UTF-8\"";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Charset {
    #[value(name = "utf-8", alias = "utf8")]
    Utf8,
    #[value(name = "utf-16le")]
    Utf16Le,
    #[value(name = "utf-16be")]
    Utf16Be,
    #[value(name = "windows-1252", aliases = ["cp1252", "latin1", "iso-8859-1"])]
    Windows1252,
}

impl Charset {
    /// Returns the charset of a file that begins with `head`, and the length of its byte order mark. A mark overrules `named`.
    pub(super) fn detect(head: &[u8], named: Option<Charset>) -> Result<(Charset, usize), CsvError> {
        let refuse = |what: &str, fix| Err(CsvError::new(1, what, fix));
        match head {
            [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
                refuse("the file is a workbook or a ZIP archive, not CSV", SAVE_AS_UTF_8)
            }
            [0x1f, 0x8b, ..] => refuse("the file is compressed with gzip", "unpack it first"),
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => refuse("the file is UTF-32", SAVE_AS_UTF_8),
            [0xef, 0xbb, 0xbf, ..] => Ok((Charset::Utf8, 3)),
            [0xff, 0xfe, ..] => Ok((Charset::Utf16Le, 2)),
            [0xfe, 0xff, ..] => Ok((Charset::Utf16Be, 2)),
            [_, 0, _, 0, ..] => Ok((named.unwrap_or(Charset::Utf16Le), 0)),
            [0, _, 0, _, ..] => Ok((named.unwrap_or(Charset::Utf16Be), 0)),
            _ => Ok((named.unwrap_or(Charset::Utf8), 0)),
        }
    }
}

pub(super) struct Characters<'a> {
    bytes: Bytes<BufReader<Box<dyn Read + 'a>>>,
    charset: Charset,
    /// The line of the next character.
    pub(super) line: u64,
    is_after_return: bool,
}

impl<'a> Characters<'a> {
    pub(super) fn new(input: Box<dyn Read + 'a>, charset: Charset) -> Characters<'a> {
        Characters { bytes: BufReader::new(input).bytes(), charset, line: 1, is_after_return: false }
    }

    /// Returns `None` at the end of the file.
    pub(super) fn read(&mut self) -> Result<Option<char>, CsvError> {
        let Some(first) = self.byte()? else { return Ok(None) };
        let character = match (self.charset, first) {
            (Charset::Utf16Le | Charset::Utf16Be, _) => self.utf_16(first)?,
            (Charset::Utf8, 0x80..) => self.utf_8(first)?,
            (Charset::Windows1252, 0x80..0xa0) => {
                WINDOWS_1252.chars().nth(usize::from(first - 0x80)).expect("the table has 32 characters")
            }
            _ => char::from(first),
        };
        self.line += u64::from(character == '\r' || (character == '\n' && !self.is_after_return));
        self.is_after_return = character == '\r';
        Ok(Some(character))
    }

    fn utf_8(&mut self, first: u8) -> Result<char, CsvError> {
        let (mut bytes, length) = ([first; 4], (first.leading_ones() as usize).min(4));
        for byte in &mut bytes[1..length] {
            *byte = self.byte()?.unwrap_or(0);
        }
        str::from_utf8(&bytes[..length]).ok().and_then(|text| text.chars().next()).ok_or_else(|| {
            let fix = "save the sheet as \"CSV UTF-8\"; for Excel's plain CSV in a Western language, add --charset windows-1252";
            CsvError::new(self.line, format!("the byte 0x{first:02x} is not UTF-8, so the file has another encoding"), fix)
        })
    }

    fn utf_16(&mut self, first: u8) -> Result<char, CsvError> {
        let high = self.unit(Some(first))?;
        let low = match high {
            Some(0xd800..0xdc00) => self.byte().and_then(|first| self.unit(first))?,
            _ => None,
        };
        let character = char::decode_utf16(high.into_iter().chain(low)).next().and_then(Result::ok);
        character.ok_or_else(|| CsvError::new(self.line, "the file has half a character of UTF-16", SAVE_AS_UTF_8))
    }

    fn unit(&mut self, first: Option<u8>) -> Result<Option<u16>, CsvError> {
        let unit = first.zip(self.byte()?).map(|(first, second)| u16::from_be_bytes([first, second]));
        Ok(if self.charset == Charset::Utf16Le { unit.map(u16::swap_bytes) } else { unit })
    }

    fn byte(&mut self) -> Result<Option<u8>, CsvError> {
        self.bytes.next().transpose().map_err(|error| unreadable(self.line, &error))
    }
}

pub(super) fn unreadable(line: u64, error: &std::io::Error) -> CsvError {
    CsvError::new(line, format!("cannot read the file: {error}"), "check the path and its permissions")
}
