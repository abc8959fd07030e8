//! Splits a stream of server-sent events whose data are JSON.

use serde_json::Value as Json;

#[derive(Default)]
pub(crate) struct EventReader {
    /// The beginning of a line.
    buffer: Vec<u8>,
    name: Vec<u8>,
}

impl EventReader {
    /// Returns the name and the data of each event that `chunk` completes.
    pub(crate) fn read(&mut self, chunk: &[u8]) -> Vec<(Vec<u8>, Json)> {
        let whole = chunk.iter().rposition(|byte| *byte == b'\n').map(|at| self.buffer.len() + at + 1);
        self.buffer.extend_from_slice(chunk);
        let lines: Vec<u8> = self.buffer.drain(..whole.unwrap_or_default()).collect();
        let mut events = Vec::new();
        for line in lines.split(|byte| *byte == b'\n') {
            if let Some(name) = line.strip_prefix(b"event:") {
                self.name = name.trim_ascii().to_vec();
            } else if let Some(data) = line.strip_prefix(b"data:") {
                events.push((self.name.clone(), serde_json::from_slice(data).unwrap_or_default()));
            }
        }
        events
    }
}
