//! The inputs of a parser besides the text.

/// A schema that another schema uses, directly or through others.
#[derive(Clone, Copy, Debug)]
pub struct Dependency<'a> {
    /// The name in the reference: an Avro type, an imported file, or the URI in a `$ref`.
    pub name: &'a str,
    pub text: &'a str,
}

/// How strictly a schema is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validation {
    /// For a new schema.
    Strict,
    /// For a stored or imported schema, which may have invalid Avro names and defaults, or a `$ref` to an unknown document.
    Lenient,
}
