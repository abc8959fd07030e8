//! Expands the topic names of a request.

use std::collections::BTreeSet;

use crate::glob::Glob;

/// A topic does not exist, or the caller may not read it. The error is the same for both.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no topic `{0}` that you may read")]
pub struct UnknownTopic(pub String);

/// Returns the topics that `names` select from `readable`, in order.
///
/// `*` is a wildcard, and no names mean `*`. A wildcard selects internal topics only if it begins with `__`. After a
/// name with a wildcard, a name that begins with `-` removes topics.
///
/// # Errors
///
/// A name without a wildcard is not in `readable`, and `ignores_unknown` is false.
pub fn select_topics<'a>(
    names: &[String],
    readable: &[&'a str],
    ignores_unknown: bool,
) -> Result<Vec<&'a str>, UnknownTopic> {
    let everything = ["*".to_owned()];
    let (mut selected, mut has_wildcard) = (BTreeSet::<&str>::new(), false);
    for name in if names.is_empty() { &everything } else { names } {
        if let Some(removed) = name.strip_prefix('-').filter(|_| has_wildcard).map(Glob::with_stars) {
            selected.retain(|topic| !removed.matches(topic.as_bytes()));
        } else if name.contains('*') {
            has_wildcard = true;
            let glob = Glob::with_stars(name);
            let is_visible = |topic: &&&str| !topic.starts_with("__") || name.starts_with("__");
            selected.extend(readable.iter().filter(is_visible).filter(|topic| glob.matches(topic.as_bytes())));
        } else if let Some(topic) = readable.iter().find(|topic| *topic == name) {
            selected.insert(topic);
        } else if !ignores_unknown {
            return Err(UnknownTopic(name.clone()));
        }
    }
    Ok(selected.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_expand_to_readable_topics_only() {
        let select = |names: &str, ignores_unknown| {
            let names: Vec<String> = names.split_terminator(',').map(str::to_owned).collect();
            select_topics(&names, &["orders", "logs-b", "logs-a", "__offsets"], ignores_unknown)
                .map(|topics| topics.join(","))
        };
        assert_eq!(select("", false).unwrap(), "logs-a,logs-b,orders");
        assert_eq!(select("logs-*,-*b,__*,secret*", false).unwrap(), "__offsets,logs-a");
        assert_eq!(select("orders,secret", false), Err(UnknownTopic("secret".to_owned())));
        assert_eq!(select("orders,secret", true).unwrap(), "orders");
    }
}
