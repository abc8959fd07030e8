//! Removes entries of other programs from a page of a listing, before `object_store` parses it.
//!
//! It would refuse the whole page for one key such as `a//b`, and report the folder object `a/` as the object `a`.

/// The entries of S3, Google and Azure, each with the element that has its key, and whether it is a directory.
const ENTRIES: [(&str, &str, bool); 4] = [
    ("Contents", "Key", false),
    ("CommonPrefixes", "Prefix", true),
    ("Blob", "Name", false),
    ("BlobPrefix", "Name", true),
];

pub(super) fn without_foreign_keys(page: &str) -> String {
    ENTRIES.iter().fold(page.to_owned(), |page, (entry, name, is_directory)| {
        let [open, close, key_open, key_close] =
            [format!("<{entry}>"), format!("</{entry}>"), format!("<{name}>"), format!("</{name}>")];
        let mut pieces = page.split(&open);
        let mut kept = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let key = piece.split_once(&key_open).and_then(|(_, rest)| rest.split_once(&key_close));
            match piece.split_once(&close).filter(|_| key.is_some_and(|(key, _)| !is_plain(key, *is_directory))) {
                Some((_, after)) => kept.push_str(after),
                None => kept.extend([&open, piece]),
            }
        }
        kept
    })
}

/// `key` is still escaped as XML.
fn is_plain(key: &str, is_directory: bool) -> bool {
    let code = |entity: &str| match entity.strip_prefix('x') {
        Some(digits) => u8::from_str_radix(digits, 16).ok(),
        None => entity.parse().ok(),
    };
    let mut escaped = key.split("&#").skip(1).filter_map(|rest| code(rest.split_once(';')?.0));
    let path = key.strip_suffix('/').filter(|_| is_directory).unwrap_or(key);
    !path.split('/').any(|name| ["", ".", ".."].contains(&name))
        && !key.bytes().chain(&mut escaped).any(|byte| byte.is_ascii_control())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_objects_and_keys_that_are_no_paths_are_removed() {
        let page = |objects: &[&str], directories: &[&str]| {
            let objects = objects.iter().map(|key| format!("<Contents><Size>0</Size><Key>{key}</Key></Contents>"));
            let directories =
                directories.iter().map(|key| format!("<CommonPrefixes><Prefix>{key}</Prefix></CommonPrefixes>"));
            format!("<List><Prefix>a/</Prefix>{}<Next>t</Next></List>", String::from_iter(objects.chain(directories)))
        };
        let listed = page(&["a/", "a/b", "a//c", "a/../d", "a/e&#xA;", "a/f&#39;", "a/g\t"], &["a//", "a/h/", "a/./"]);
        assert_eq!(without_foreign_keys(&listed), page(&["a/b", "a/f&#39;"], &["a/h/"]));
    }
}
