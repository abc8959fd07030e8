//! Limits the wrong credentials that HTTP checks for each address. An address is never limited for the failures of another.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

/// The failures that an address may have at once.
const BURST: i64 = 10;
/// After those, it has one attempt in this time.
const INTERVAL_MS: i64 = 1000;
const ADDRESSES_MAX: usize = 4096;

/// For each address, the time at which its failures are forgotten.
#[derive(Default)]
pub(super) struct Guesses(BTreeMap<IpAddr, i64>);

impl Guesses {
    /// Tells whether the address may learn the result of a login now.
    pub(super) fn allows(&self, address: IpAddr, now_ms: i64) -> bool {
        self.0.get(&network(address)).is_none_or(|clear_ms| clear_ms - now_ms <= (BURST - 1) * INTERVAL_MS)
    }

    /// Counts wrong credentials. A full table forgets the address with the fewest recent failures.
    pub(super) fn count_failure(&mut self, address: IpAddr, now_ms: i64) {
        let address = network(address);
        if self.0.len() >= ADDRESSES_MAX && !self.0.contains_key(&address) {
            let least = self.0.iter().min_by_key(|(_, clear_ms)| **clear_ms).map(|(address, _)| *address);
            self.0.remove(&least.expect("the table is full"));
        }
        let clear_ms = self.0.entry(address).or_insert(now_ms);
        *clear_ms = now_ms.max(*clear_ms) + INTERVAL_MS;
    }
}

/// One IPv6 host can use all addresses of its /64 network.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// Returns how many of 50 wrong passwords are checked.
    fn guess(guesses: &mut Guesses, address: &str, now_ms: i64) -> usize {
        let address = address.parse().unwrap();
        (0..50)
            .filter(|_| guesses.allows(address, now_ms).then(|| guesses.count_failure(address, now_ms)).is_some())
            .count()
    }

    #[test]
    fn an_address_has_a_burst_and_then_one_attempt_a_second() {
        let mut guesses = Guesses::default();
        let checked = [0, 999, 1000, 4000, 60_000].map(|now_ms| guess(&mut guesses, "10.0.0.1", now_ms));
        assert_eq!(checked, [10, 0, 1, 3, 10]);
        let others = ["::ffff:10.0.0.1", "10.0.0.2", "2001:db8::1", "2001:db8::2", "2001:db8:0:1::1"];
        assert_eq!(others.map(|address| guess(&mut guesses, address, 60_000)), [0, 10, 10, 0, 10]);
    }

    #[test]
    fn many_addresses_neither_fill_the_memory_nor_free_a_limited_one() {
        let mut guesses = Guesses::default();
        guess(&mut guesses, "10.0.0.1", 0);
        (0..ADDRESSES_MAX as u32 + 100).for_each(|host| guesses.count_failure(Ipv4Addr::from(host).into(), 0));
        assert_eq!(guesses.0.len(), ADDRESSES_MAX);
        assert_eq!([guess(&mut guesses, "10.0.0.1", 0), guess(&mut guesses, "10.0.0.2", 0)], [0, 10]);
    }
}
