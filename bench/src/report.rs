//! The output of measurements: text on the terminal, and JSON.

pub(crate) mod record;
pub(crate) mod text;
