//! Pairs the members of two `oneOf`, `anyOf` or `allOf`: a maximum matching in a bipartite graph.

use std::collections::VecDeque;

use crate::comparison::TooComplex;

/// Returns the size of the largest set of fitting pairs in which no member occurs twice. `fits` is asked again for pairs
/// that it has answered, and first for members at the same position.
pub(super) fn count_pairs(
    lefts: usize,
    rights: usize,
    mut fits: impl FnMut(usize, usize) -> Result<bool, TooComplex>,
) -> Result<usize, TooComplex> {
    let (mut right_of, mut left_of) = (vec![None; lefts], vec![None; rights]);
    // For each right member, the search that reached it last, and the left member that it came from.
    let mut reached = vec![(usize::MAX, 0); rights];
    for start in 0..lefts {
        let mut queue = VecDeque::from([start]);
        let mut free = None;
        while let Some(left) = queue.pop_front().filter(|_| free.is_none()) {
            for right in (0..rights).map(|step| (left + step) % rights) {
                if !fits(left, right)? || reached[right].0 == start {
                    continue;
                }
                reached[right] = (start, left);
                let Some(partner) = left_of[right] else {
                    free = Some(right);
                    break;
                };
                queue.push_back(partner);
            }
        }
        while let Some(right) = free {
            let left = reached[right].1;
            left_of[right] = Some(left);
            free = right_of[left].replace(right);
        }
    }
    Ok(right_of.iter().flatten().count())
}

#[cfg(test)]
mod tests {
    use super::count_pairs;

    #[test]
    fn an_early_pair_is_given_up_for_a_later_member() {
        let edges = [(0, 0), (0, 1), (1, 1), (1, 2), (2, 0)];
        assert_eq!(count_pairs(3, 3, |left, right| Ok(edges.contains(&(left, right)))), Ok(3));
        assert_eq!(count_pairs(3, 3, |_, right| Ok(right == 1)), Ok(1));
    }
}
