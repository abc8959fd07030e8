//! The facade at its boundary: bytes in, bytes out.

mod hostile;
mod support;
mod throttle;
mod vectors;
mod views;
