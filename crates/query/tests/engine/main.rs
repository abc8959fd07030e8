//! Tests of the engine through its public interface.
//!
//! The seeded tests run a few seeds; with `TEST_ALL_SEEDS`, twenty times as many. `SEARCH_SEEDS=100..200` names the seeds.

mod agreement;
mod answers;
mod budget;
mod displayed;
mod elastic;
mod fuzz;
mod language;
mod runs;
mod support;
