//! Avro schemas and records. Parsing, printing and comparing give the results of Java Avro 1.12, which Confluent's
//! registry uses; `tests/schemas/compare.py` checks that.

mod compare;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod logical;
mod model;
mod parse;
mod print;
mod to_json;
mod tree;

pub use decimal::decimal_text;
pub(crate) use model::Avro;
pub(crate) use print::Form;
