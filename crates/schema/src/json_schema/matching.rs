//! Pairs the members of two `oneOf`, `anyOf` or `allOf`: a maximum matching in a bipartite graph.

use std::collections::{HashMap, VecDeque};

use super::model::{JsonSchema, NodeId, Rule, Shape};
use crate::comparison::{Budget, TooComplex, hash_of};
use crate::error::shorten;

/// The nodes of a member that its signature covers, the outermost first.
const SIGNATURE_NODES_MAX: usize = 128;

/// Returns for each member a number that its next version is likely to have too: a hash of its constants, such as the name
/// of an event type, or else of the names of its properties.
pub(super) fn signatures(schema: &JsonSchema, members: &[NodeId], budget: &mut Budget) -> Result<Vec<u64>, TooComplex> {
    // Few members are paired faster without.
    if members.len() <= 4 {
        return Ok(vec![0; members.len()]);
    }
    members.iter().map(|&member| signature(schema, member, budget)).collect()
}

/// Returns the size of the largest set of fitting pairs in which no member occurs twice. The members are given by their
/// signatures, which only decide the order in which `fits` is asked. It is asked again for pairs that it has answered.
pub(super) fn count_pairs(
    lefts: &[u64],
    rights: &[u64],
    fits: &mut dyn FnMut(usize, usize) -> Result<bool, TooComplex>,
) -> Result<usize, TooComplex> {
    // A member without a partner is compared with all others, so the search starts from the shorter list.
    if lefts.len() > rights.len() {
        return count_pairs(rights, lefts, &mut |right, left| fits(left, right));
    }
    let mut by_signature = HashMap::new();
    for (right, signature) in rights.iter().enumerate() {
        by_signature.entry(signature).and_modify(|only| *only = None).or_insert(Some(right));
    }
    let likely: Vec<_> = lefts.iter().map(|signature| by_signature.get(signature).copied().flatten()).collect();
    let (lefts, rights) = (lefts.len(), rights.len());
    let (mut right_of, mut left_of) = (vec![None::<usize>; lefts], vec![None; rights]);
    // For each right member, the search that reached it last, and the left member that it came from.
    let mut reached = vec![(usize::MAX, 0); rights];
    for start in 0..lefts {
        let mut queue = VecDeque::from([start]);
        let mut free = None;
        while let Some(left) = queue.pop_front().filter(|_| free.is_none()) {
            let first = likely[left].or_else(|| Some(right_of[left.checked_sub(1)?]? + 1)).unwrap_or(left);
            for right in (0..rights).map(|step| (first + step) % rights) {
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

fn signature(schema: &JsonSchema, member: NodeId, budget: &mut Budget) -> Result<u64, TooComplex> {
    let (mut constants, mut names, mut nodes) = (0u64, 0u64, vec![member]);
    for visited in 0..SIGNATURE_NODES_MAX {
        let Some(&node) = nodes.get(visited) else { break };
        let room = SIGNATURE_NODES_MAX - nodes.len();
        match schema.rule(node) {
            Rule::Values(values) if values.len() == 1 => {
                constants = constants.wrapping_add(hash_of(values.first().map(|value| shorten(value))));
            }
            Rule::Combined(_, members) => nodes.extend(members.iter().take(room)),
            Rule::Typed(typed) if let Shape::Object(rules) = &typed.shape => {
                names = rules.properties.keys().take(room).map(hash_of).fold(names, u64::wrapping_add);
                nodes.extend(rules.properties.values().take(room));
            }
            _ => {}
        }
    }
    budget.spend(nodes.len() / 8).map(|()| if constants == 0 { names } else { constants })
}

#[cfg(test)]
mod tests {
    use super::count_pairs;

    #[test]
    fn an_early_pair_is_given_up_for_a_later_member() {
        let edges = [(0, 0), (0, 1), (1, 1), (1, 2), (2, 0)];
        assert_eq!(count_pairs(&[0; 3], &[0; 3], &mut |left, right| Ok(edges.contains(&(left, right)))), Ok(3));
        assert_eq!(count_pairs(&[0; 3], &[0; 3], &mut |_, right| Ok(right == 1)), Ok(1));
    }
}
