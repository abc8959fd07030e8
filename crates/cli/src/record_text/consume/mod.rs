//! Decodes, filters, formats and prints the records of `consume`.

pub(crate) mod decode;
pub(crate) mod format;
pub(crate) mod lines;
pub(crate) mod printer;
