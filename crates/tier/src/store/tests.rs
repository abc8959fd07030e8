#![cfg(test)]
//! A directory as a store. `tests/e2e/cases/object_store.py` tests S3.

use super::*;

fn store(root: &std::path::Path) -> Store {
    Store::open(&StoreConfig::new(Location::Directory(root.to_owned()))).unwrap()
}

#[tokio::test]
async fn a_conditional_put_can_be_repeated_and_replaces_nothing() {
    let root = tempfile::tempdir().unwrap();
    let store = store(root.path());
    store.put_new("a/b/c", "first".into()).await.unwrap();
    store.put_new("a/b/c", "first".into()).await.unwrap();
    assert_eq!(store.put_new("a/b/c", "second".into()).await.unwrap_err().kind, ErrorKind::AlreadyExists);
    assert_eq!(store.read_range("a/b/c", 2..100).await.unwrap(), "rst");
    assert_eq!(store.directories("a").await.unwrap(), ["b"]);
    store.delete_all(&["a/b/c".into(), "a/missing".into()]).await.unwrap();
    assert_eq!(store.read("a/b/c").await.unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(root.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn a_missing_directory_is_an_outage_and_not_an_empty_store() {
    let root = tempfile::tempdir().unwrap();
    let store = store(&root.path().join("not mounted"));
    assert_eq!(store.put("a", Bytes::new()).await.unwrap_err().kind, ErrorKind::Unavailable);
    assert_eq!(store.read("a").await.unwrap_err().kind, ErrorKind::Unavailable);
    assert_eq!(store.list("").await.unwrap_err().kind, ErrorKind::Unavailable);
    assert_eq!(store.delete("a").await.unwrap_err().kind, ErrorKind::Unavailable);
}

#[tokio::test]
async fn the_file_of_a_killed_writer_is_invisible_and_deleted_later() {
    let root = tempfile::tempdir().unwrap();
    let store = store(root.path());
    let backend = store.backend().await.unwrap();
    std::mem::forget(backend.put_multipart(&"a/b".into()).await.unwrap());
    assert_eq!(store.list("").await.unwrap(), []);
    for (age_s, left) in [(3600, 1), (0, 0)] {
        store.delete_unfinished("", Duration::from_secs(age_s), |key| key == "a/b").await.unwrap();
        assert_eq!(root.path().read_dir().unwrap().count(), left);
    }
}

#[test]
fn malformed_addresses_are_refused() {
    for url in
        ["s3://b", "s3://b/x/y", "gs://b/x", "az://c/x", "https://a.blob.core.windows.net/c/x", "file:///mnt/a b"]
    {
        assert_eq!(format!("{url}/").parse::<Location>().unwrap().to_string(), url);
    }
    assert_eq!("abfss://c@a.dfs.core.windows.net/x".parse::<Location>(), "https://a.blob.core.windows.net/c/x".parse());
    for url in ["gs://", "az://c@host", "https://s3.amazonaws.com/b", "https://a.blob.core.windows.net/c?sig=secret"] {
        assert!(url.parse::<Location>().is_err(), "{url}");
    }
    for url in ["", "b/x", "ftp://b", "s3://", "s3://key:secret@b", "s3://b/../x", "s3://b/x?y", "file://mnt"] {
        assert!(url.parse::<Location>().is_err(), "{url}");
    }
    for endpoint in ["host:9000", "http://", "http://a b", "http://a:99999", "https://key:secret@a"] {
        assert!(StoreConfig::check_endpoint(endpoint).is_err(), "{endpoint}");
    }
}

#[tokio::test]
async fn a_store_on_a_disk_of_the_node_leaves_the_reserve() {
    let root = tempfile::tempdir().unwrap();
    let apart =
        StoreConfig { reserve_bytes: u64::MAX, ..StoreConfig::new(Location::Directory(root.path().to_owned())) };
    let shared = StoreConfig { node_directories: vec![root.path().to_owned()], ..apart.clone() };
    let refusal = Store::open(&shared).unwrap().put("key", Bytes::new()).await.unwrap_err();
    assert_eq!(refusal.kind, ErrorKind::Full);
    Store::open(&apart).unwrap().put("key", Bytes::new()).await.unwrap();
}
