//! Hides from the linker the numbers that Java's Protobuf library allows, and `protoc` refuses.
//!
//! | declared | in the linked descriptor |
//! |---|---|
//! | a field or an extension from 19,000 to 19,999 | the number is raised, also in options, and the JSON name has a mark |
//! | a reserved range, which may have a number in use | its ends are swapped, so that it is empty |
//! | an extension range, which may have a field | its ends are negated, and further ranges have the free and the raised numbers |

use std::collections::BTreeSet;
use std::ops::Range;

use prost_reflect::prost::Message;
use prost_reflect::prost::encoding::{WireType, encode_key, key_len};
use prost_reflect::prost_types::descriptor_proto::ExtensionRange;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto};
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

use super::elements::{children, list, number_of, options_of, text_of};
use super::symbols::camel_case;

/// Ends the JSON name of a field whose number is raised.
pub(super) const RAISED_MARK: &str = "\u{1}raised";
/// The field numbers that `protoc` keeps for itself.
const INTERNAL_NUMBERS: Range<i32> = 19_000..20_000;
const RAISED_BY: i32 = 536_123_000;
/// The linker compares each field with all ranges of its message.
const FREE_RANGES_MAX: usize = 2000;

/// Returns the number of a linked field as the schema declares it.
pub(super) fn declared_number(field: &FieldDescriptorProto) -> i32 {
    lowered(field.number()).filter(|_| field.json_name().ends_with(RAISED_MARK)).unwrap_or(field.number())
}

/// Returns the first and the last number of each extension range that a linked message declares.
pub(super) fn declared_extensions(message: &DescriptorProto, is_hidden: bool) -> Vec<(i64, i64)> {
    let sign = if is_hidden { -1 } else { 1 };
    let ranges = message.extension_range.iter().filter(|range| !is_hidden || range.start() <= 0);
    ranges.map(|range| (sign * i64::from(range.start()), sign * i64::from(range.end()) - 1)).collect()
}

/// Returns an error of the linker with the declared numbers.
pub(super) fn declared_cause(cause: &str) -> String {
    let lower = |part: &str| part.parse().ok().and_then(lowered).map_or_else(|| part.to_owned(), |low| low.to_string());
    cause.split('\'').map(lower).collect::<Vec<_>>().join("'")
}

/// Hides the numbers of an element's fields, extensions, options and ranges.
pub(super) fn hide(element: &mut DynamicMessage) {
    for kind in ["field", "extension"] {
        children(element, kind).for_each(raise);
    }
    renumber_options(element, raised);
    let inclusive = inclusive_end(element);
    change_ranges(element, "reserved_range", |start, end| {
        start.checked_sub(inclusive).filter(|start| *start < end).map(|start| (end, start))
    });
    let free = free_ranges(element);
    negate_extension_ranges(element);
    if let Some(ranges) = list(element, "extension_range") {
        ranges.extend(free.iter().map(|range| Value::Message(range.transcode_to_dynamic())));
    }
}

/// Gives an element its declared number, options and ranges again.
pub(super) fn reveal(element: &mut DynamicMessage) {
    if let Some(number) = lowered(number_of(element, "number"))
        && text_of(element, "json_name").ends_with(RAISED_MARK)
    {
        element.set_field_by_name("number", Value::I32(number));
    }
    renumber_options(element, lowered);
    let inclusive = inclusive_end(element);
    change_ranges(element, "reserved_range", |start, end| (start > end).then(|| (end + inclusive, start)));
    if let Some(ranges) = list(element, "extension_range") {
        ranges.retain(|range| range.as_message().is_some_and(|range| number_of(range, "start") <= 0));
    }
    negate_extension_ranges(element);
}

fn raise(field: &mut DynamicMessage) {
    let Some(number) = raised(number_of(field, "number")) else { return };
    let has_json_name = field.has_field_by_name("json_name");
    let json_name = if has_json_name { text_of(field, "json_name") } else { camel_case(&text_of(field, "name")) };
    field.set_field_by_name("number", Value::I32(number));
    field.set_field_by_name("json_name", Value::String(json_name + RAISED_MARK));
}

fn raised(number: i32) -> Option<i32> {
    INTERNAL_NUMBERS.contains(&number).then(|| number + RAISED_BY)
}

fn lowered(number: i32) -> Option<i32> {
    number.checked_sub(RAISED_BY).filter(|number| INTERNAL_NUMBERS.contains(number))
}

/// A descriptor has its custom options as unknown fields, under the numbers of their extensions.
fn renumber_options(element: &mut DynamicMessage, renumber: fn(i32) -> Option<i32>) {
    let Some(options) = options_of(element) else { return };
    let mut bytes = Vec::new();
    for option in options.take_unknown_fields() {
        match renumber(option.number() as i32).filter(|_| option.wire_type() != WireType::StartGroup) {
            Some(number) => {
                let mut encoded = Vec::new();
                option.encode(&mut encoded);
                encode_key(number as u32, option.wire_type(), &mut bytes);
                bytes.extend_from_slice(&encoded[key_len(option.number())..]);
            }
            None => option.encode(&mut bytes),
        }
    }
    options.merge(bytes.as_slice()).expect("the fields were decoded before");
}

/// Returns the numbers that extensions of a message may have in the linked descriptor.
fn free_ranges(message: &mut DynamicMessage) -> Vec<ExtensionRange> {
    let taken: BTreeSet<_> = children(message, "field").map(|field| number_of(field, "number")).collect();
    let raise_bound = |bound: i32| bound.clamp(INTERNAL_NUMBERS.start, INTERNAL_NUMBERS.end) + RAISED_BY;
    let declared =
        children(message, "extension_range").map(|range| (number_of(range, "start"), number_of(range, "end")));
    let ranges = declared.flat_map(|(start, end)| [start.max(1)..end, raise_bound(start)..raise_bound(end)]);
    let pieces = ranges.filter(|range| !range.is_empty()).flat_map(|range| {
        let fields = taken.range(range.clone()).copied();
        std::iter::once(range.start).chain(fields.clone().map(|number| number + 1)).zip(fields.chain([range.end]))
    });
    let free = pieces.map(|(start, end)| ExtensionRange { start: Some(start), end: Some(end), options: None });
    free.take(FREE_RANGES_MAX).collect()
}

/// Returns 1 for an enum, whose ranges include their end, and else 0.
fn inclusive_end(element: &DynamicMessage) -> i32 {
    i32::from(element.descriptor().name() == "EnumDescriptorProto")
}

fn negate_extension_ranges(message: &mut DynamicMessage) {
    change_ranges(message, "extension_range", |start, end| start.checked_neg().zip(end.checked_neg()));
}

fn change_ranges(element: &mut DynamicMessage, field: &str, change: impl Fn(i32, i32) -> Option<(i32, i32)>) {
    for range in children(element, field) {
        if let Some((start, end)) = change(number_of(range, "start"), number_of(range, "end")) {
            range.set_field_by_name("start", Value::I32(start));
            range.set_field_by_name("end", Value::I32(end));
        }
    }
}
