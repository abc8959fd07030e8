//! Reads the fields of a JSON object, and notices a name that it has twice.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::{Map, Value as Json};

#[derive(Default)]
pub(super) struct Fields {
    pub(super) fields: Map<String, Json>,
    pub(super) repeated: Option<String>,
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Fields::default())
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Fields;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Fields, A::Error> {
        while let Some((name, value)) = entries.next_entry::<String, Json>()? {
            if self.fields.contains_key(&name) {
                self.repeated = Some(name);
            } else {
                self.fields.insert(name, value);
            }
        }
        Ok(self)
    }
}
