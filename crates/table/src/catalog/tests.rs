#![cfg(test)]
//! The built-in catalog on a directory, and the external one against scripted responses.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

use chronik_iceberg::{Schema, TableMetadata};
use chronik_tier::{Store, StoreConfig};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;

/// In a script, the server closes the connection without a response.
const CLOSE: u16 = 0;

fn warehouse() -> (TempDir, Warehouse) {
    let directory = TempDir::new().unwrap();
    let location = format!("file://{}", directory.path().display()).parse().unwrap();
    (directory, Warehouse::new(Store::open(&StoreConfig::new(location)).unwrap()))
}

fn orders() -> TableAddress {
    TableAddress { name: "orders".to_owned(), directory: "orders-1".to_owned(), version: 0 }
}

fn set(value: &str) -> [Update; 1] {
    [Update::SetProperties { updates: Properties::from([("by".to_owned(), value.to_owned())]) }]
}

/// Answers one request with each entry. The thread returns the requests.
fn serve(script: Vec<(u16, Value)>) -> (CatalogConfig, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = CatalogConfig {
        url: format!("http://{}", listener.local_addr().unwrap()),
        warehouse: None,
        namespace: NAMESPACE.to_owned(),
        token: None,
        client_id: None,
        client_secret: None,
        oauth_url: None,
        scope: None,
    };
    let answer = move |(status, body): (u16, Value)| {
        let (mut stream, mut request) = (BufReader::new(listener.accept().unwrap().0), String::new());
        while stream.read_line(&mut request).unwrap() > 2 {}
        let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
        if status != CLOSE {
            let response = format!("HTTP/1.1 {status} X\r\nlocation: /elsewhere\r\nconnection: close\r\n\r\n{body}");
            stream.get_mut().write_all(response.as_bytes()).unwrap();
        }
        request
    };
    (config, std::thread::spawn(move || script.into_iter().map(answer).collect()))
}

fn table_at(location: &str) -> (u16, Value) {
    let metadata = TableMetadata::new([1; 16], location, Schema::default(), Properties::new(), 1);
    (200, json!({ "metadata-location": format!("{location}/metadata/1.json"), "metadata": metadata }))
}

#[test]
fn a_table_in_azure_keeps_the_spelling_with_which_it_began() {
    let login = [("AZURE_STORAGE_ACCOUNT", "shop"), ("AZURE_STORAGE_KEY", "a2V5")];
    let variables = chronik_tier::Variables::select(login.into_iter().map(|(name, it)| (name.into(), it.into())));
    let (endpoint, location) = (Some("http://127.0.0.1:1".to_owned()), "az://lake/p".parse().unwrap());
    let store = Store::open(&StoreConfig { variables, endpoint, ..StoreConfig::new(location) }).unwrap();
    let (short, long) = ("az://lake/p/t", "abfss://lake@shop.dfs.core.windows.net/p/t");
    for (is_level_12, of_new_table) in [(false, short), (true, long)] {
        let warehouse = Warehouse::new(store.clone()).for_level(move || is_level_12);
        assert_eq!(warehouse.url_of("t"), of_new_table);
        for location in [short, long] {
            assert_eq!(warehouse.key_of(location).unwrap(), "t");
            assert_eq!(warehouse.url_in(location, "t/a"), format!("{location}/a"));
        }
        assert!(warehouse.key_of("abfss://lake@other.dfs.core.windows.net/p/t").is_err());
    }
}

#[test]
fn only_urls_below_the_warehouse_have_a_key() {
    let (directory, warehouse) = warehouse();
    let root = directory.path().display();
    for url in [format!("file://{root}/a/b"), format!("file:{root}/a/b/"), format!("{root}/a/b")] {
        assert_eq!(warehouse.key_of(&url).unwrap(), "a/b");
    }
    for end in ["", "/", "x/a", "/../a", "/a/../../b", "/a//b", "/./a", "/a\n"] {
        assert!(warehouse.key_of(&format!("file://{root}{end}")).is_err(), "{end}");
    }
}

#[tokio::test]
async fn of_two_commits_on_one_version_the_second_conflicts() {
    let (_directory, warehouse) = warehouse();
    let catalog = Catalog::new(warehouse, None).unwrap();
    assert_eq!(catalog.load(&orders()).await, Ok(None));
    let base = catalog.create(&orders(), Properties::new(), 1).await.unwrap();
    assert!(matches!(catalog.create(&orders(), Properties::new(), 1).await, Err(CommitError::Conflict(_))));
    let first = catalog.commit(&base, &set("first"), 2).await.unwrap();
    assert!(matches!(catalog.commit(&base, &set("second"), 2).await, Err(CommitError::Conflict(_))));
    assert_eq!(catalog.load(&base.address).await, Ok(Some(first)));
}

#[tokio::test]
async fn a_version_in_the_place_of_a_deleted_one_is_never_loaded() {
    let (_directory, warehouse) = warehouse();
    let catalog = Catalog::new(warehouse, None).unwrap();
    let paused = catalog.create(&orders(), Properties::new(), 1).await.unwrap();
    let mut table = paused.clone();
    for _ in 0..14 {
        table = catalog.commit(&table, &set("new"), 2).await.unwrap();
    }
    catalog.delete_old_versions(&table, None).await.unwrap();
    assert_eq!(catalog.warehouse().store().list("orders-1").await.unwrap().len(), 11);
    let stale = catalog.commit(&paused, &set("paused"), 3).await.unwrap();
    assert_eq!(catalog.load(&stale.address).await, Ok(Some(table)));
}

#[tokio::test]
async fn lost_files_and_a_lost_store_are_not_an_absent_table() {
    let (directory, warehouse) = warehouse();
    let catalog = Catalog::new(warehouse, None).unwrap();
    let table = catalog.create(&orders(), Properties::new(), 1).await.unwrap();
    assert!(catalog.drop_table(&TableAddress { directory: String::new(), ..orders() }).await.is_err());
    catalog.drop_table(&orders()).await.unwrap();
    assert!(matches!(catalog.load(&table.address).await, Err(CatalogError::Invalid(_))));
    drop(directory);
    assert!(matches!(catalog.load(&orders()).await, Err(CatalogError::Unavailable(_))));
    assert!(matches!(catalog.commit(&table, &set("a"), 2).await, Err(CommitError::Unknown(_))));
}

#[tokio::test]
async fn a_commit_is_sent_once_and_its_results_are_told_apart() {
    let (_directory, warehouse) = warehouse();
    let results = [
        (409, "Conflict"),
        (403, "Failed(Refused"),
        (429, "Failed(Unavailable"),
        (500, "Unknown"),
        (503, "Unknown"),
        (307, "Unknown"),
        (200, "Unknown"),
        (CLOSE, "Unknown"),
    ];
    let mut script = vec![(200, json!({ "overrides": { "prefix": "lake" } })), table_at(&warehouse.url_of("orders-1"))];
    script.extend(results.map(|(status, _)| (status, json!({}))));
    let (config, server) = serve(script);
    let catalog = Catalog::new(warehouse, Some(&config)).unwrap();
    let base = catalog.load(&orders()).await.unwrap().unwrap();
    for (status, expected) in results {
        let error = format!("{:?}", catalog.commit(&base, &set("a"), 2).await.unwrap_err());
        assert!(error.starts_with(expected), "{status}: {error}");
    }
    for request in &server.join().unwrap()[2..] {
        assert!(request.starts_with("POST /v1/lake/namespaces/topics/tables/orders "), "{request}");
        assert_eq!(request.matches("\"assert-").count(), 4);
    }
}

#[tokio::test]
async fn a_table_in_another_directory_is_neither_loaded_nor_dropped() {
    let (_directory, warehouse) = warehouse();
    let other = table_at(&warehouse.url_of("payments-1"));
    let absent = json!({ "error": { "type": "NoSuchTableException" } });
    let (config, server) = serve(vec![(200, json!({})), other.clone(), other, (404, json!("no route")), (404, absent)]);
    let catalog = Catalog::new(warehouse, Some(&config)).unwrap();
    assert!(matches!(catalog.load(&orders()).await, Err(CatalogError::Invalid(_))));
    catalog.drop_table(&orders()).await.unwrap();
    assert!(matches!(catalog.load(&orders()).await, Err(CatalogError::Refused(_))));
    assert_eq!(catalog.load(&orders()).await, Ok(None));
    assert!(server.join().unwrap().iter().all(|request| request.starts_with("GET ")));
}

#[tokio::test]
async fn a_renamed_table_keeps_its_files_and_an_interrupted_deletion_goes_on() {
    let (_directory, warehouse) = warehouse();
    let (store, own) = (warehouse.store().clone(), table_at(&warehouse.url_of("orders-1")));
    for key in ["orders-1/data/a", "orders-1/manifests/b"] {
        store.put(key, bytes::Bytes::from_static(b"x")).await.unwrap();
    }
    let absent = (404, json!({ "error": { "type": "NoSuchTableException" } }));
    let (config, _) = serve(vec![(200, json!({})), absent.clone(), own.clone(), own, (CLOSE, json!({})), absent]);
    let catalog = Catalog::new(warehouse, Some(&config)).unwrap();
    for expected in [(true, 2), (false, 1), (true, 0)] {
        let is_done = catalog.drop_table(&orders()).await.is_ok();
        assert_eq!((is_done, store.list("orders-1").await.unwrap().len()), expected);
    }
}

#[tokio::test]
async fn a_refused_token_is_replaced_once_and_no_secret_is_quoted() {
    let (_directory, warehouse) = warehouse();
    let (config, server) = serve(vec![
        (400, json!({ "error": "invalid_client", "error_description": "a&b is wrong in client_secret=a%26b" })),
        (200, json!({ "access_token": "first" })),
        (200, json!({})),
        (401, json!({})),
        (200, json!({ "access_token": "second", "expires_in": u64::MAX })),
        (401, json!({ "error": { "message": "second has expired" } })),
    ]);
    let config = CatalogConfig { client_id: Some("id".to_owned()), client_secret: Some("a&b".to_owned()), ..config };
    let catalog = Catalog::new(warehouse, Some(&config)).unwrap();
    for expected in ["400: *** is wrong in client_secret=***; check", "401: *** has expired; check"] {
        let error = catalog.load(&orders()).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let requests = server.join().unwrap();
    assert!(requests[1].ends_with("client_id=id&client_secret=a%26b&scope=catalog"));
    assert!(requests[3].contains("Bearer first") && requests[5].contains("Bearer second"));
}

#[tokio::test]
async fn the_levels_of_a_namespace_have_the_separator_of_the_catalog() {
    for (settings, path) in [
        (json!({}), "a%1Fb"),
        (json!({"defaults": {"namespace-separator": "%2E"}}), "a%2Eb"),
        (json!({"defaults": {"namespace-separator": "%2E"}, "overrides": {"namespace-separator": "?"}}), "a%3Fb"),
    ] {
        let (config, server) = serve(vec![(200, settings), (404, json!({"error": {"type": "NoSuchTableException"}}))]);
        let (_directory, warehouse) = warehouse();
        let catalog = Catalog::new(warehouse, Some(&CatalogConfig { namespace: "a.b".to_owned(), ..config })).unwrap();
        assert_eq!(catalog.load(&orders()).await, Ok(None));
        let request = &server.join().unwrap()[1];
        assert!(request.starts_with(&format!("GET /v1/namespaces/{path}/tables/orders ")), "{request}");
    }
}
