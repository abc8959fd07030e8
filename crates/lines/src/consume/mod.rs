//! Filters, formats and prints the records of `consume`.

pub mod format;
pub mod lines;
pub mod printer;
