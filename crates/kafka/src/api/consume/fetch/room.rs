//! The room in a response during one pass over its partitions.
//!
//! A look at a segment costs system calls, and a fetch may name thousands of partitions with a backlog. So cold partitions
//! claim the bytes that they will probably give, and a pass looks at no further segment when all room is taken or claimed.

/// A cold partition claims at least this part of its limit, which bounds the bytes that a wrong estimate reads in vain.
const CLAIM_SHARE_MIN: usize = 16;

/// A read that a partition needs from a reader thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    /// The number of the target.
    pub(super) number: usize,
    pub(super) bytes_max: usize,
    /// No partition before it gives records, so its first batch may exceed the limits.
    pub(super) is_first: bool,
}

pub(super) struct Room {
    bytes_max: usize,
    free_bytes: usize,
    is_empty: bool,
    pub(super) claims: Vec<Claim>,
}

impl Room {
    pub(super) fn new(bytes_max: usize) -> Room {
        Room { bytes_max, free_bytes: bytes_max, is_empty: true, claims: Vec::new() }
    }

    pub(super) fn is_used_up(&self) -> bool {
        self.free_bytes == 0 && !self.is_empty
    }

    /// Counts the records of a partition. If the limit of a half-full response has cut them, the rest is not worth a look.
    pub(super) fn take(&mut self, bytes: usize, is_limited: bool, partition_bytes_max: usize) {
        self.is_empty &= bytes == 0;
        let is_cut = is_limited && self.free_bytes <= partition_bytes_max;
        let rest = self.free_bytes.saturating_sub(bytes);
        self.free_bytes = if is_cut && rest < self.bytes_max / 2 { 0 } else { rest };
    }

    pub(super) fn claim(&mut self, number: usize, partition_bytes_max: usize, estimated_bytes: usize) {
        let bytes_max = partition_bytes_max.min(self.free_bytes);
        if bytes_max == 0 && !self.is_empty {
            return;
        }
        self.claims.push(Claim { number, bytes_max, is_first: self.is_empty });
        self.free_bytes -= estimated_bytes.max(partition_bytes_max / CLAIM_SHARE_MIN).min(bytes_max);
        self.is_empty = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims_until_used_up(partition_bytes_max: usize, estimated_bytes: usize) -> usize {
        let mut room = Room::new(1_600);
        while !room.is_used_up() {
            room.claim(room.claims.len(), partition_bytes_max, estimated_bytes);
        }
        assert_eq!(room.claims.iter().filter(|claim| claim.is_first).count(), 1);
        room.claims.len()
    }

    #[test]
    fn a_batch_that_does_not_fit_uses_up_only_a_response_that_is_half_full() {
        for (first_bytes, is_used_up) in [(10, false), (900, true)] {
            let mut room = Room::new(1_600);
            room.take(first_bytes, false, 1_600);
            room.take(0, true, 1_600);
            assert_eq!(room.is_used_up(), is_used_up);
        }
    }

    #[test]
    fn of_partitions_with_a_limit_of_zero_only_the_first_is_read() {
        let mut room = Room::new(1_600);
        (0..3).for_each(|number| room.claim(number, 0, 100));
        assert_eq!(room.claims, [Claim { number: 0, bytes_max: 0, is_first: true }]);
    }

    #[test]
    fn short_backlogs_are_read_together_and_a_wrong_estimate_has_a_bound() {
        assert_eq!(claims_until_used_up(1_600, usize::MAX), 1);
        assert_eq!(claims_until_used_up(400, usize::MAX), 4);
        assert_eq!(claims_until_used_up(1_600, 200), 8);
        assert_eq!(claims_until_used_up(1_600, 0), CLAIM_SHARE_MIN);
    }
}
