//! Turns the variables of Kafka's container images into properties, and leaves out those of other programs.

use super::names;
use super::translation::{Properties, Property};
use crate::foreign::is_service_link;
use crate::problem::{Code, Problem};
use crate::settings::Origin;

/// The entry point of the image reads these.
const OF_ENTRY_POINT: [&str; 2] = ["KAFKA_CREATE_TOPICS", "KAFKA_CREATE_TOPICS_SEPARATOR"];

/// Tells whether an image of Kafka would read this variable.
pub(crate) fn is_variable(name: &str) -> bool {
    name.starts_with("KAFKA_") || name == "CLUSTER_ID"
}

/// Returns the name of the property that a variable sets.
pub(super) fn property_name(variable: &str) -> String {
    names::dotted(variable.strip_prefix("KAFKA_CFG_").or(variable.strip_prefix("KAFKA_")).unwrap_or(variable))
}

/// Adds the variables. Unless they or a file describe a broker, it adds only those that no client would have.
pub(super) fn add(
    properties: &mut Properties,
    variables: &[(String, String)],
    has_file: bool,
    problems: &mut Vec<Problem>,
) {
    let mut found = Vec::new();
    for (name, value) in variables {
        if is_variable(name) && !is_service_link(name, value) && !OF_ENTRY_POINT.contains(&name.as_str()) {
            let origin = Origin::Variable(name.clone());
            found.push((
                property_name(name),
                Property { written: name.clone(), value: value.trim().to_owned(), origin },
            ));
        }
    }
    let is_broker = has_file || found.iter().any(|(name, it)| it.is_bitnami() || names::marks_broker(name));
    let has_client = found.iter().any(|(name, _)| name.contains("bootstrap") || name.contains("broker"));
    // `KAFKA_CFG_X` replaces `KAFKA_X`.
    found.sort_by_key(|(_, property)| property.is_bitnami());
    let mut left_alone = Vec::new();
    for (name, property) in found {
        if is_broker || names::is_only_of_brokers(&name, has_client) {
            problems.extend(insert(properties, name, property));
        } else if names::may_be_of_broker(&name) {
            left_alone.push(property.written);
        }
    }
    if !left_alone.is_empty() {
        problems.push(
            Problem::warning(Code::KafkaSetting, format!("not applied: {}", left_alone.join(", ")))
                .why("these may belong to clients, or be misspelled, and no variable such as KAFKA_LISTENERS describes a broker")
                .fix("to apply one, begin its name with KAFKA_CFG_; to end this warning, set CHRONIK_KAFKA_VARIABLES=false"),
        );
    }
}

/// Adds a property. Returns a warning if it replaces another value, unless a variable overrides the file.
pub(super) fn insert(properties: &mut Properties, name: String, property: Property) -> Option<Problem> {
    if property.value.is_empty() && matches!(property.origin, Origin::Variable(_)) && properties.contains_key(&name) {
        // Compose makes an empty variable of an unset one. That must not remove a listener's protocol or an authorizer.
        return None;
    }
    let earlier = properties.insert(name, property.clone())?;
    let is_override = matches!((&earlier.origin, &property.origin), (Origin::File { .. }, Origin::Variable(_)));
    (earlier.value != property.value && !is_override).then(|| {
        Problem::warning(Code::GivenTwice, format!("{} has two values, and the second applies", property.written))
            .at(earlier.place())
            .at(property.place())
            .fix("remove one of them")
    })
}
