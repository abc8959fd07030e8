//! `openapi.json` against the table of routes. The end-to-end cases hold real responses against it.

use std::collections::BTreeSet;

use serde_json::Value;

fn document() -> Value {
    serde_json::from_str(include_str!("../openapi.json")).expect("openapi.json is JSON")
}

/// Returns the method, the path and the description of each operation.
fn operations(document: &Value) -> Vec<(String, &str, &Value)> {
    let paths = document["paths"].as_object().expect("the document has paths").iter();
    let of_paths = paths.flat_map(|(path, item)| {
        let methods = item.as_object().expect("a path has methods").iter();
        methods.map(move |(method, operation)| (method.to_uppercase(), path.as_str(), operation))
    });
    of_paths.collect()
}

fn resolved<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    let Some(reference) = value["$ref"].as_str() else { return value };
    document.pointer(&reference[1..]).unwrap_or_else(|| panic!("{reference} leads nowhere"))
}

#[test]
fn the_document_has_exactly_the_routes_of_the_api() {
    let document = document();
    let is_open = |operation: &Value| operation["security"].as_array().is_some_and(Vec::is_empty);
    let described: BTreeSet<(String, &str, bool)> =
        operations(&document).into_iter().map(|(method, path, operation)| (method, path, is_open(operation))).collect();
    let routes = chronik_admin::api::routes().filter(|route| route.pattern.starts_with("/api/v1/"));
    let mut served: BTreeSet<_> = routes
        .map(|route| (route.method.to_string(), route.pattern, route.effect == chronik_admin::api::Effect::Open))
        .collect();
    // It is served with the probes.
    served.insert(("GET".to_owned(), "/api/v1/cluster", false));
    assert_eq!(Vec::from_iter(served.symmetric_difference(&described)), Vec::<&(String, &str, bool)>::new());
}

#[test]
fn each_operation_has_its_own_id_and_the_parameters_of_its_path() {
    let (document, mut ids) = (document(), BTreeSet::new());
    for (method, path, operation) in operations(&document) {
        assert!(operation["operationId"].as_str().is_some_and(|id| ids.insert(id)), "{method} {path}");
        let parameters =
            operation["parameters"].as_array().into_iter().flatten().map(|found| resolved(&document, found));
        let declared: Vec<_> = parameters.filter(|found| found["in"] == "path").map(|found| &found["name"]).collect();
        let named: Vec<_> = path.split('{').skip(1).filter_map(|rest| rest.split('}').next()).collect();
        assert_eq!(declared, named, "{method} {path}");
    }
}

#[test]
fn every_reference_leads_to_a_component() {
    let document = document();
    let mut open = vec![&document];
    while let Some(value) = open.pop() {
        resolved(&document, value);
        open.extend(value.as_object().into_iter().flat_map(|object| object.values()));
        open.extend(value.as_array().into_iter().flatten());
    }
}
