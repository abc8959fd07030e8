//! Checks a page of a listing, and removes the entries of other programs, before `object_store` parses it.
//!
//! That would take any document for an empty listing, refuse the whole page for one key such as `a//b`, and report the folder object
//! `a/` as the object `a`.

/// The entries of S3, Google and Azure, each with the element that has its key, and whether it is a directory.
const ENTRIES: [(&str, &str, bool); 4] = [
    ("Contents", "Key", false),
    ("CommonPrefixes", "Prefix", true),
    ("Blob", "Name", false),
    ("BlobPrefix", "Name", true),
];

/// Returns the reason why a successful response does not show all objects up to the next page.
pub(super) fn flaw(page: &str) -> Option<&'static str> {
    let mut tags = page.split('<').skip(1).filter(|tag| !tag.starts_with(['?', '!']));
    let root = tags.next().and_then(|tag| tag.split(['>', ' ', '\t', '\r', '\n']).next()).unwrap_or_default();
    let text_of = |name: &str| Some(page.split_once(&format!("<{name}>"))?.1.split_once('<')?.0.trim());
    // Servers differ in the name of the root: ListBucketResult, ListObjectsV2Output, EnumerationResults.
    if !["ListBucket", "ListObjects", "EnumerationResults"].iter().any(|part| root.contains(part)) {
        Some("the response is no listing, and may come from a proxy")
    } else if text_of("IsTruncated") == Some("true") && text_of("NextContinuationToken").is_none_or(str::is_empty) {
        Some("the listing is truncated, and has no token for its next page. The store has to support ListObjectsV2")
    } else {
        None
    }
}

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
    fn only_a_listing_that_ends_or_names_its_next_page_counts() {
        let listing = |body: &str| {
            format!("\u{feff}<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"x\">{body}</ListBucketResult>")
        };
        let truncated = |token: &str| listing(&format!("<IsTruncated>true</IsTruncated>{token}"));
        let next = |token: &str| truncated(&format!("<NextContinuationToken>{token}</NextContinuationToken>"));
        for page in
            [listing(""), listing("<IsTruncated>false</IsTruncated>"), next("t"), "<EnumerationResults/>".to_owned()]
        {
            assert_eq!(flaw(&page), None, "{page}");
        }
        let others = [
            "",
            "<ListAllMyBucketsResult/>",
            "<!DOCTYPE html><html><body>List</body></html>",
            "<Error><Code>List</Code></Error>",
        ];
        for page in others.map(str::to_owned).into_iter().chain([truncated(""), next("")]) {
            assert!(flaw(&page).is_some(), "{page}");
        }
    }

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
