//! Reads a JSON record by a tree of types, and reports the values to a visitor. It checks types, and no other rule.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::error::{RecordError, shorten};
use crate::json_reader::{JsonReader, Token, unscaled};
use crate::types::{Primitive, Struct, Type};
use crate::visitor::{Container, Scalar, Visitor};

/// Every type takes `null`. A value of [`Type::Json`] is reported as it is written.
pub fn visit_json<V: Visitor>(tree: &Type, json: &[u8], visitor: &mut V, place: V::Place) -> Result<(), RecordError> {
    let mut decoder = Decoder { reader: JsonReader::new(json)?, visitor };
    decoder.value(tree, place)?;
    decoder.reader.finish()
}

struct Decoder<'a, V> {
    reader: JsonReader<'a>,
    visitor: &'a mut V,
}

impl<V: Visitor> Decoder<'_, V> {
    fn value(&mut self, kind: &Type, place: V::Place) -> Result<(), RecordError> {
        if self.visitor.discards(place) {
            return self.reader.skip(0).map(drop);
        }
        match (kind, self.reader.peek()?) {
            (_, Token::Null) => self.reader.skip(0).and_then(|_| self.visitor.scalar(place, Scalar::Null)),
            (Type::Json, _) => self.visitor.scalar(place, Scalar::Json(self.reader.skip(0)?)),
            (Type::Primitive(primitive), Token::String) => self.string(*primitive, place),
            (Type::Primitive(Primitive::Boolean), Token::Boolean) => {
                self.visitor.scalar(place, Scalar::Boolean(self.reader.skip(0)? == "true"))
            }
            (Type::Primitive(primitive), Token::Number) => {
                let digits = self.reader.skip(0)?;
                let value = number(*primitive, digits).ok_or_else(|| mismatch(kind, digits))?;
                if is_rounded(value, digits) {
                    self.visitor.lacks_part(place);
                }
                self.visitor.scalar(place, value)
            }
            (Type::Struct(fields), Token::Object) => self.object(fields, place),
            (Type::Map(_, value), Token::Object) => self.map(value, place),
            (Type::List(item), Token::Array) => self.array(item, place),
            (Type::Union(branches), token) => {
                let Some(position) = branches.iter().position(|branch| branch.name == token.name()) else {
                    return Err(mismatch(kind, self.reader.skip(0)?));
                };
                let branch = self.visitor.branch(place, position);
                self.value(&branches[position].kind, branch)?;
                self.visitor.end_branch(place, position);
                Ok(())
            }
            _ => Err(mismatch(kind, self.reader.skip(0)?)),
        }
    }

    fn string(&mut self, primitive: Primitive, place: V::Place) -> Result<(), RecordError> {
        let bytes;
        let text = self.reader.string()?;
        let error = || mismatch(&Type::Primitive(primitive), &format!("{:?}", shorten(&text)));
        let value = match (primitive, &*text) {
            (Primitive::String | Primitive::TimeText(_), text) => Scalar::Text(text),
            (Primitive::Bytes | Primitive::Decimal { .. }, text) => {
                bytes = BASE64_STANDARD.decode(text).map_err(|_| error())?;
                Scalar::Bytes(&bytes)
            }
            (Primitive::Float | Primitive::Double, "NaN") => Scalar::Float(f32::NAN),
            (Primitive::Float | Primitive::Double, "Infinity") => Scalar::Float(f32::INFINITY),
            (Primitive::Float | Primitive::Double, "-Infinity") => Scalar::Float(f32::NEG_INFINITY),
            _ => return Err(error()),
        };
        self.visitor.scalar(place, value)
    }

    fn object(&mut self, declared: &Struct, place: V::Place) -> Result<(), RecordError> {
        self.visitor.begin(place, Container::Struct);
        let (mut index, mut next) = (0, 0);
        while let Some(name) = self.reader.next_key(index)? {
            index += 1;
            // Most records have their properties in the order of the schema.
            let is_next = declared.fields.get(next).is_some_and(|field| field.name == name);
            let Some(position) = is_next.then_some(next).or_else(|| declared.position(&name)) else {
                match self.reader.skip(0)? {
                    "null" => {}
                    value => {
                        self.visitor.undeclared(place, value.as_bytes());
                        self.visitor.undeclared_name(place, &name);
                    }
                }
                continue;
            };
            next = position + 1;
            let inner = self.visitor.field(place, position, &name).map_err(|error| error.within(&name))?;
            self.value(&declared.fields[position].kind, inner).map_err(|error| error.within(&name))?;
        }
        self.visitor.end(place, Container::Struct, 0)
    }

    fn map(&mut self, value: &Type, place: V::Place) -> Result<(), RecordError> {
        self.visitor.begin(place, Container::Map);
        let mut index = 0;
        while let Some(key) = self.reader.next_key(index)? {
            let inner = self.visitor.item(place, index, Some(Scalar::Text(&key)))?;
            self.value(value, inner).map_err(|error| error.within(&key))?;
            index += 1;
        }
        self.visitor.end(place, Container::Map, index)
    }

    fn array(&mut self, item: &Type, place: V::Place) -> Result<(), RecordError> {
        self.visitor.begin(place, Container::List);
        let mut index = 0;
        while self.reader.has_item(index)? {
            let inner = self.visitor.item(place, index, None)?;
            self.value(item, inner).map_err(|error| error.within(index))?;
            index += 1;
        }
        self.visitor.end(place, Container::List, index)
    }
}

/// `1.0` and `1e3` are integers, as in JSON Schema.
#[inline]
fn number(primitive: Primitive, digits: &str) -> Option<Scalar<'_>> {
    match primitive {
        Primitive::Int | Primitive::Long | Primitive::Time { .. } => {
            digits.parse().ok().or_else(|| unscaled(digits, 0)?.try_into().ok()).map(Scalar::Integer)
        }
        Primitive::Float => digits.parse().ok().filter(|number: &f32| number.is_finite()).map(Scalar::Float),
        Primitive::Double => digits.parse().ok().filter(|number: &f64| number.is_finite()).map(Scalar::Double),
        Primitive::Decimal { .. } => Some(Scalar::Json(digits)),
        _ => None,
    }
}

/// Returns whether `digits` is another number than every shortest text of its float.
#[inline]
fn is_rounded(value: Scalar<'_>, digits: &str) -> bool {
    let always_fits = |count: u32| digits.len() <= count as usize && !digits.contains(['e', 'E']);
    let (shortest, number) = match value {
        Scalar::Float(number) if !always_fits(f32::DIGITS) => (format!("{number:e}"), f64::from(number)),
        Scalar::Double(number) if !always_fits(f64::DIGITS) => (format!("{number:e}"), number),
        _ => return false,
    };
    let differs = |text: &str| !significant_digits(text).eq(significant_digits(digits));
    // A float can lie halfway between two shortest texts. Rust then prints the larger digit, and most other printers the even
    // one, as Rust does with a given precision.
    differs(&shortest) && {
        let precision = significant_digits(&shortest).count().saturating_sub(1);
        differs(&format!("{number:.precision$e}"))
    }
}

fn significant_digits(number: &str) -> impl Iterator<Item = u8> {
    let mantissa = number.split_once(['e', 'E']).map_or(number, |(mantissa, _)| mantissa);
    mantissa.trim_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit)
}

#[cold]
fn mismatch(kind: &Type, found: &str) -> RecordError {
    let names;
    let expected = match kind {
        Type::Primitive(Primitive::Boolean) => "true or false",
        Type::Primitive(Primitive::String | Primitive::TimeText(_) | Primitive::Uuid) => "a string",
        Type::Primitive(Primitive::Bytes) => "bytes in base64",
        Type::Primitive(Primitive::Decimal { .. }) => "a decimal",
        Type::Primitive(Primitive::Float | Primitive::Double) => "a number",
        Type::Primitive(_) => "an integer of at most 64 bits",
        Type::Struct(_) | Type::Map(..) => "an object",
        Type::List(_) => "an array",
        Type::Null | Type::Json => "null",
        Type::Union(branches) => {
            names = branches.iter().map(|branch| branch.name.as_str()).collect::<Vec<_>>().join(" or ");
            &names
        }
    };
    RecordError::new(format!("expected {expected}, found {}", shorten(found)))
}

#[cfg(test)]
mod tests {
    use super::{Primitive, is_rounded, number};

    #[test]
    fn a_float_keeps_both_of_two_shortest_texts() {
        for (primitive, start) in [(Primitive::Double, "-208399666271668.6"), (Primitive::Float, "2097152.")] {
            let texts = [1, 2, 3, 4].map(|digit| format!("{start}{digit}"));
            let rounded = texts.map(|text| is_rounded(number(primitive, &text).unwrap(), &text));
            assert_eq!(rounded, [true, false, false, true], "{start}");
        }
    }
}
