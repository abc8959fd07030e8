#![no_main]

use chronik_fuzz::schemas;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| chronik_fuzz::within_bounds(bytes, schemas::LIMITS, schemas::run));
