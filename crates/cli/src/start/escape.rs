//! Keeps the text of clients from forging log lines and fields, and from controlling a terminal. Every line of the log
//! passes through here, so code that logs escapes nothing.

use std::fmt;
use std::io::{self, Write};

use tracing::field::{Field, Visit};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{FormatFields, Writer};

use crate::text::{escaped, escaped_json};

/// Writes the message and the fields of a line for people.
pub(super) struct EscapedFields;

/// Takes one whole JSON line with each write.
pub(super) struct EscapedJson<W>(pub(super) W);

#[derive(Default)]
struct Words(Vec<String>);

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> fmt::Result {
        let mut words = Words::default();
        fields.record(&mut words);
        writer.write_str(&escaped(&words.0.join(" ")))
    }
}

impl Visit for Words {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.push(if field.name() == "message" { value.to_owned() } else { format!("{field}={value:?}") });
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        let looks_like_fields = (text.contains(' ') && text.contains('=')) || text.matches('"').count() % 2 == 1;
        match field.name() == "message" || looks_like_fields {
            true => self.record_str(field, &text),
            false => self.0.push(format!("{field}={text}")),
        }
    }
}

impl<W: Write> Write for EscapedJson<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.write_all(escaped_json(&String::from_utf8_lossy(line)).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Seek};
    use std::sync::Arc;

    use tracing_subscriber::layer::{Layer, SubscriberExt};
    use tracing_subscriber::registry::Registry;

    use super::*;

    const NAME: &str = "a\n\r\u{1b}[2J\u{9b}\u{2028}\u{202e}é by=admin";

    fn logged<L: Layer<Registry> + Send + Sync>(layer: impl FnOnce(&'static std::fs::File) -> L) -> String {
        let mut file: &std::fs::File = Box::leak(Box::new(tempfile::tempfile().unwrap()));
        let subscriber = Arc::new(Registry::default().with(layer(file)));
        tracing::subscriber::with_default(subscriber, || tracing::info!(text = NAME, shown = %NAME, "group {NAME}"));
        let mut line = String::new();
        file.rewind().and_then(|()| file.read_to_string(&mut line)).unwrap();
        assert_eq!(line.matches(chronik_units::text::is_unprintable).collect::<String>(), "\n", "{line}");
        line
    }

    #[test]
    fn a_name_stays_within_its_line_and_its_field() {
        let layer = || tracing_subscriber::fmt::layer().with_ansi(false);
        let line = logged(|file| layer().with_writer(move || file).fmt_fields(EscapedFields));
        let name = r"a\n\r\u{1b}[2J\u{9b}\u{2028}\u{202e}é by=admin";
        assert!(line.ends_with(&format!("group {name} text=\"{name}\" shown=\"{name}\"\n")), "{line}");

        let line = logged(|file| layer().with_writer(move || EscapedJson(file)).json().flatten_event(true));
        let line: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert!(line["text"] == NAME && line["shown"] == NAME, "{line}");
    }
}
