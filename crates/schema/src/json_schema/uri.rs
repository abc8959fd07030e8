//! Resolves a URI against a base (RFC 3986). The base may itself be relative, like the name of a reference.

/// Neither argument has a fragment.
pub(super) fn join(base: &str, reference: &str) -> String {
    if reference.is_empty() {
        return base.to_owned();
    }
    if scheme_length(reference) > 0 {
        return reference.to_owned();
    }
    let (scheme, rest) = base.split_at(scheme_length(base));
    if reference.starts_with("//") {
        return format!("{scheme}{reference}");
    }
    let authority_length = rest.strip_prefix("//").map_or(0, |rest| 2 + rest.find('/').unwrap_or(rest.len()));
    let (authority, path) = rest.split_at(authority_length);
    let folder = match path.rfind('/') {
        _ if reference.starts_with('/') => "",
        Some(slash) => &path[..=slash],
        None if authority.is_empty() => "",
        None => "/",
    };
    format!("{scheme}{authority}{}", without_dots(&format!("{folder}{reference}")))
}

/// Counts the colon too.
fn scheme_length(uri: &str) -> usize {
    uri.find([':', '/', '?']).filter(|&end| uri[end..].starts_with(':')).map_or(0, |colon| colon + 1)
}

fn without_dots(path: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match (segment, kept.last().copied()) {
            (".", _) | ("..", Some("")) => {}
            ("..", Some(last)) if last != ".." => _ = kept.pop(),
            _ => kept.push(segment),
        }
    }
    kept.join("/")
}

#[cfg(test)]
mod tests {
    use super::join;

    #[test]
    fn references_are_resolved_against_absolute_and_relative_bases() {
        for (base, reference, expected) in [
            ("https://h/a/b.json", "c.json", "https://h/a/c.json"),
            ("https://h/a/b.json", "../../c.json", "https://h/c.json"),
            ("https://h/a/b.json", "/c.json", "https://h/c.json"),
            ("https://h/a/b.json", "//i/c.json", "https://i/c.json"),
            ("https://h", "c.json", "https://h/c.json"),
            ("https://h/a", "urn:x:y", "urn:x:y"),
            ("a/b.json", "./c.json", "a/c.json"),
            ("", "../c.json", "../c.json"),
        ] {
            assert_eq!(join(base, reference), expected);
        }
    }
}
