//! Decodes, filters, formats and prints the records of `consume`.

pub mod decode;
pub mod format;
pub mod lines;
pub mod printer;
