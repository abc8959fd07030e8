//! Builds the tree of types of a Protobuf message.

use prost_reflect::{Kind, MapKey};

use super::layout::{self, Form, Layout, Message, MessageId, Shape, is_null_value};
use crate::error::RecordError;
use crate::types::{Field, Growth, Meaning, Primitive, Struct, Type};

pub(super) fn of(layout: &Layout, id: MessageId) -> Result<Type, RecordError> {
    Builder { layout, enclosing: Vec::new(), growth: Growth::default() }.message(id)
}

struct Builder<'a> {
    layout: &'a Layout,
    enclosing: Vec<MessageId>,
    growth: Growth,
}

impl Builder<'_> {
    fn message(&mut self, id: MessageId) -> Result<Type, RecordError> {
        self.growth.step(self.enclosing.len())?;
        let message = &self.layout.messages[id];
        match (message.form, &message.fields[..]) {
            (Form::OnlyField, [field]) if field.message.is_none() => return self.field(field),
            (Form::OnlyField | Form::AnyValue, _) => return Ok(Type::Json),
            _ if self.enclosing.contains(&id) => return Ok(Type::Json),
            _ => self.enclosing.push(id),
        }
        let mut fields = Vec::new();
        for field in &message.fields {
            self.growth.copy(&field.name)?;
            let mut kind = self.field(field)?;
            if let Type::Struct(Struct { meaning: Some(Meaning::Decimal { declared, .. }), .. }) = &mut kind {
                *declared = declared_digits(message, field);
            }
            fields.push(Field { number: Some(field.number as u32), ..Field::new(&field.name, kind) });
        }
        self.enclosing.pop();
        let name = message.descriptor.full_name();
        self.growth.copy(name)?;
        let meaning = meaning_of(name, &fields);
        Ok(Type::of_fields(name, fields, meaning))
    }

    fn field(&mut self, field: &layout::Field) -> Result<Type, RecordError> {
        let value = match (field.shape, field.message) {
            (Shape::Map, Some(entry)) => {
                let pair = &self.layout.messages[entry].fields;
                return Ok(Type::Map(primitive(&pair[0].kind), Box::new(self.field(&pair[1])?)));
            }
            (_, Some(message)) => self.message(message)?,
            _ if field.kind.as_enum().is_some_and(is_null_value) => Type::Null,
            _ => Type::Primitive(primitive(&field.kind)),
        };
        Ok(if matches!(field.shape, Shape::List { .. }) { Type::List(Box::new(value)) } else { value })
    }
}

fn primitive(kind: &Kind) -> Primitive {
    match kind {
        Kind::Double => Primitive::Double,
        Kind::Float => Primitive::Float,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Primitive::Int,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => Primitive::Long,
        Kind::Uint64 | Kind::Fixed64 => Primitive::UnsignedLong,
        Kind::Bool => Primitive::Boolean,
        Kind::String | Kind::Enum(_) => Primitive::String,
        Kind::Bytes | Kind::Message(_) => Primitive::Bytes,
    }
}

/// A reference may replace a built-in file, so the fields are checked too.
fn meaning_of(name: &str, fields: &[Field]) -> Option<Meaning> {
    use Primitive::{Bytes, Int, Long};
    let (meaning, expected): (_, &[Primitive]) = match name {
        "google.protobuf.Timestamp" => (Meaning::Instant, &[Long, Int]),
        "google.type.Date" => (Meaning::Date, &[Int; 3]),
        "google.type.TimeOfDay" => (Meaning::TimeOfDay, &[Int; 4]),
        "confluent.type.Decimal" => (Meaning::Decimal { scale_position: 2, declared: None }, &[Bytes, Long, Int]),
        _ => return None,
    };
    let fits = fields.iter().zip(expected).all(|(field, expected)| field.kind == Type::Primitive(*expected));
    (fits && fields.len() == expected.len()).then_some(meaning)
}

/// Returns the precision and scale in the option `(confluent.field_meta)`.
fn declared_digits(message: &Message, field: &layout::Field) -> Option<(u32, i32)> {
    let options = message.descriptor.get_field(field.number as u32)?.options();
    let (_, meta) = options.extensions().find(|(extension, _)| extension.full_name() == "confluent.field_meta")?;
    let parameters = meta.as_message()?.get_field_by_name("params")?;
    let parameter = |name: &str| parameters.as_map()?.get(&MapKey::String(name.to_owned()))?.as_str();
    Some((parameter("precision")?.parse().ok()?, parameter("scale")?.parse().ok()?))
}
