//! Translates the configuration of a Kafka broker into one layer of settings (ADR 0066).
//!
//! `file` and `variables` collect the properties. `listeners`, `quorum`, `tls` and `sasl` each take those of their topic
//! from a [`Translation`]. `keys` then applies, names or refuses every property that is left, so none is lost.

mod file;
mod keys;
mod listeners;
mod names;
mod quorum;
mod sasl;
mod tls;
mod translation;
mod variables;

use std::path::Path;

pub(crate) use file::is_properties;
use translation::{Properties, Translation};
pub(crate) use variables::is_variable;

use crate::layer::{Layer, given};
use crate::schema::KAFKA_VARIABLES;
use crate::value::Value;

/// Returns the layer of a `server.properties` and of the `KAFKA_*` variables, which override it. `own` are the layers
/// above. With `strict`, an unknown name is an error.
pub(crate) fn read(file: Option<&Path>, variables: &[(String, String)], own: &[Layer], strict: bool) -> Layer {
    let (mut properties, mut problems) = (Properties::new(), Vec::new());
    if let Some(path) = file {
        match file::read(path, &mut problems) {
            Some(found) => properties = found,
            None => return Layer { problems, ..Layer::default() },
        }
    }
    if given(own, &KAFKA_VARIABLES).pop() != Some(&Value::Boolean(false)) {
        variables::add(&mut properties, variables, file.is_some(), &mut problems);
    }
    let is_empty = properties.is_empty();
    let mut translation = Translation::new(properties, own, Layer { problems, ..Layer::default() });
    if !is_empty {
        translate(&mut translation, strict);
    }
    translation.finish()
}

fn translate(translation: &mut Translation<'_>, strict: bool) {
    keys::drop_empty(translation);
    // The other properties depend on the listeners, and would only add false errors.
    let Some(mut listeners) = listeners::read(translation) else { return };
    let role = quorum::translate(translation, &listeners);
    if matches!(role, quorum::Role::StandIn) {
        listeners.clients = listeners.controller.take().into_iter().collect();
    }
    tls::translate(translation, &mut listeners.clients);
    sasl::translate(translation, &listeners.clients);
    listeners::apply(translation, &listeners.clients, role.host());
    keys::translate(translation, &role, strict);
}
