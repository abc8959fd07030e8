//! The output of measurements: text on the terminal, JSON, charts and pages.

pub(crate) mod charts;
mod details;
pub(crate) mod page;
pub(crate) mod record;
mod summary;
pub(crate) mod text;
