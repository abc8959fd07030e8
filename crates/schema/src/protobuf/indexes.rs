//! The message indexes of Confluent's wire format: their count, then the position of the record's message in the file
//! and in each enclosing message. A single 0 stands for the first message.

use super::layout::{Layout, MessageId};
use super::symbols::join;
use crate::binary::{Input, write_zigzag};
use crate::error::{RecordError, shorten};

pub(super) fn read(layout: &Layout, input: &mut Input) -> Result<MessageId, RecordError> {
    let count = input.zigzag()?;
    let mut found = counted(layout, &layout.top_level).next().copied().filter(|_| count == 0);
    for _ in 0..count {
        let index = input.zigzag()?;
        let siblings = found.map_or(&layout.top_level, |outer| &layout.messages[outer].nested);
        let is_declared = |id: &&MessageId| !layout.messages[**id].descriptor.is_map_entry();
        // An index that names no record's type comes from a serializer that counts in the other way.
        let message = usize::try_from(index).ok().and_then(|index| {
            counted(layout, siblings)
                .nth(index)
                .filter(is_declared)
                .or_else(|| siblings.get(index).filter(is_declared))
                .or_else(|| siblings.iter().filter(is_declared).nth(index))
        });
        found = Some(*message.ok_or_else(|| RecordError::new(format!("the schema has no message at index {index}")))?);
    }
    found.ok_or_else(|| RecordError::new("the record names no message of the schema"))
}

/// Appends the indexes of the message with this name, with or without its package. The default is the first message.
pub(super) fn write(
    layout: &Layout,
    package: &str,
    name: Option<&str>,
    out: &mut Vec<u8>,
) -> Result<MessageId, RecordError> {
    let mut path = Vec::new();
    let message = match name {
        None => counted(layout, &layout.top_level).next().copied(),
        Some(name) => find(layout, &layout.top_level, &[name, &join(package, name)], &mut path),
    };
    if path == [0] {
        path.clear();
    }
    write_zigzag(path.len() as i64, out);
    path.iter().rev().for_each(|&index| write_zigzag(index as i64, out));
    message.ok_or_else(|| match name {
        Some(name) => RecordError::new(format!("the schema declares no message {}", shorten(name))),
        None => RecordError::new("the schema declares no message"),
    })
}

/// Fills `path` from the innermost index outwards.
fn find(layout: &Layout, siblings: &[MessageId], names: &[&str], path: &mut Vec<usize>) -> Option<MessageId> {
    counted(layout, siblings).enumerate().find_map(|(index, &id)| {
        let message = &layout.messages[id];
        let is_wanted = names.contains(&message.descriptor.full_name()) && !message.descriptor.is_map_entry();
        let found = if is_wanted { id } else { find(layout, &message.nested, names, path)? };
        path.push(index);
        Some(found)
    })
}

fn counted<'a>(layout: &'a Layout, siblings: &'a [MessageId]) -> impl Iterator<Item = &'a MessageId> {
    siblings.iter().filter(|id| layout.messages[**id].is_counted)
}
