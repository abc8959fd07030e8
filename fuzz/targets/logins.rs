#![no_main]

use chronik_fuzz::{logins, requests};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};

fuzz_target!(|bytes: &[u8]| chronik_fuzz::within_bounds(bytes, logins::LIMITS, logins::run));
fuzz_mutator!(|bytes: &mut [u8], size: usize, size_max: usize, seed: u32| {
    requests::mutate(bytes, size, size_max, seed, fuzzer_mutate)
});
