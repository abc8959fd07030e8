//! Splits the text of a `.proto` file into words, strings and signs. It refuses nothing; the parser judges the result.

/// The text that is not read yet.
#[derive(Clone, Copy)]
pub(super) struct Tokens<'a>(pub(super) &'a str);

impl<'a> Tokens<'a> {
    /// Returns the next token without reading it; the empty one at the end.
    pub(super) fn peek(mut self) -> &'a str {
        self.read()
    }

    /// Reads the next token if it is `wanted`.
    pub(super) fn accept(&mut self, wanted: &str) -> bool {
        self.peek() == wanted && !self.read().is_empty()
    }

    /// A word includes its dots and signs, and a string its quotes.
    pub(super) fn read(&mut self) -> &'a str {
        self.skip_space();
        let length = match self.0.chars().next() {
            Some(quote @ ('"' | '\'')) => string_length(self.0, quote as u8),
            Some(first) if is_in_word(first) => self.0.find(|next| !is_in_word(next)).unwrap_or(self.0.len()),
            // A comment without an end.
            Some('/') if self.0.starts_with("/*") => self.0.len(),
            first => first.map_or(0, char::len_utf8),
        };
        let token;
        (token, self.0) = self.0.split_at(length);
        token
    }

    pub(super) fn skip_space(&mut self) {
        loop {
            self.0 = self.0.trim_start_matches(|next: char| next.is_whitespace() || next == '\u{feff}');
            if self.0.starts_with("//") {
                self.0 = self.0.split_once('\n').map_or("", |(_, rest)| rest);
            } else if let Some((_, rest)) = self.0.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
                self.0 = rest;
            } else {
                return;
            }
        }
    }
}

pub(super) fn is_word(token: &str) -> bool {
    token.starts_with(is_in_word)
}

/// Returns the bytes of a string token. An unknown escape stands for its character, as in Confluent's registry.
pub(super) fn unquoted(token: &str) -> Option<Vec<u8>> {
    let quote = token.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let (mut rest, mut bytes) = (token[1..].strip_suffix(quote)?, Vec::new());
    while let Some((plain, escape)) = rest.split_once('\\') {
        bytes.extend(plain.bytes());
        let first = escape.chars().next()?;
        let (start, radix, digits_max) = match first {
            '0'..='7' => (0, 8, 3),
            'x' | 'X' => (1, 16, 2),
            'u' => (1, 16, 4),
            'U' => (1, 16, 8),
            _ => (first.len_utf8(), 10, 0),
        };
        let end = start + escape[start..].chars().take(digits_max).take_while(|digit| digit.is_digit(radix)).count();
        match (u32::from_str_radix(&escape[start..end], radix), "abtnvfr".find(first)) {
            (Ok(code), _) if digits_max > 3 => bytes.extend(char::from_u32(code)?.to_string().bytes()),
            (Ok(code), _) => bytes.push(code as u8),
            // These letters stand for the codes from 7 on.
            (_, Some(position)) => bytes.push(7 + position as u8),
            _ => bytes.extend(escape[..start].bytes()),
        }
        rest = &escape[end..];
    }
    bytes.extend(rest.bytes());
    Some(bytes)
}

fn is_in_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '.' | '-' | '+')
}

fn string_length(text: &str, quote: u8) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let is_end = byte == quote && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |end| end + 2)
}
