#![no_main]

use chronik_fuzz::runs;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| chronik_fuzz::within_bounds(bytes, runs::LIMITS, runs::run));
