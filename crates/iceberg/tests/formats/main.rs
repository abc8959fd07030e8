//! The files of a table, through the crate's public functions. The end-to-end cases give them to real readers.

mod manifests;
mod metadata;

/// Returns copies of `bytes` with a few seeded changes each.
fn damaged_copies(bytes: &[u8], count: u64) -> impl Iterator<Item = Vec<u8>> {
    (0..count).map(move |seed| {
        let (mut random, mut copy) = (fastrand::Rng::with_seed(seed), bytes.to_vec());
        // The records of an Avro file follow a long header.
        let start = if random.bool() { 0 } else { bytes.len() - 120 };
        for _ in 0..random.usize(1..4) {
            let at = random.usize(start..copy.len());
            match random.u8(..4) {
                0 => copy[at] = random.u8(..),
                1 => copy[at] = random.u8(b'0'..=b'9'),
                2 => _ = copy.remove(at),
                _ => _ = copy.splice(at..at, [0xfe; 8]),
            }
        }
        copy
    })
}
