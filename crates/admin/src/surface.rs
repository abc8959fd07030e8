//! The sets of routes that a port can serve.

/// What a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Surface {
    /// Everything.
    Whole,
    /// `/metrics`, and nothing else.
    Metrics,
}
