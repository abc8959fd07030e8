//! Reads the entries of `[[listeners]]`.

use std::ops::Range;

use chronik_units::suggest::closest;
use toml::Spanned;
use toml::de::DeValue;

use super::{NOT_READ, Reader, type_name};
use crate::listeners::{FIELDS, LISTENERS_TABLE, REQUIRED};
use crate::problem::{Code, Problem};
use crate::settings::Listener;

const ENTRY: &str = "write one entry for each listener:\n\
                     [[listeners]]\n\
                     name = \"outside\"\n\
                     address = \"0.0.0.0:9093\"\n\
                     protocol = \"SASL_SSL\"";

impl Reader<'_> {
    pub(super) fn listeners(&mut self, value: &Spanned<DeValue<'_>>) {
        match value.get_ref() {
            DeValue::Array(entries) => {
                self.listeners = entries.iter().filter_map(|entry| self.listener(entry)).collect()
            }
            other => {
                self.broken_listener(
                    &value.span(),
                    format!("`{LISTENERS_TABLE}` must be a list, not {}", type_name(other)),
                );
            }
        }
    }

    fn listener(&mut self, entry: &Spanned<DeValue<'_>>) -> Option<Listener> {
        let DeValue::Table(fields) = entry.get_ref() else {
            self.broken_listener(
                &entry.span(),
                format!("a listener must be a table, not {}", type_name(entry.get_ref())),
            );
            return None;
        };
        let (problems_before, names) = (self.problems.len(), FIELDS.map(|(name, _)| name));
        for (name, _) in fields.iter().filter(|(name, _)| !names.contains(&name.get_ref().as_ref())) {
            let fix = match closest(name.get_ref(), names.into_iter()) {
                Some(near) => format!("rename it to `{near}`"),
                None => format!("remove it: a listener has {}", names.join(", ")),
            };
            let problem =
                Problem::error(Code::UnknownKey, format!("unknown key `{LISTENERS_TABLE}.{}`", name.get_ref()));
            self.problems.push((name.span().start, problem.at(self.place(&name.span(), "")).why(NOT_READ).fix(fix)));
        }
        for missing in REQUIRED.iter().filter(|name| fields.iter().all(|(field, _)| field.get_ref() != *name)) {
            self.broken_listener(&entry.span(), format!("a listener lacks `{missing}`"));
        }
        let values =
            FIELDS.iter().filter_map(|(name, kind)| Some((*name, self.field_of("listener", fields, name, *kind)?)));
        let listener = Listener { fields: values.collect() };
        (self.problems.len() == problems_before).then_some(listener)
    }

    fn broken_listener(&mut self, span: &Range<usize>, what: String) {
        self.problems.push((span.start, Problem::error(Code::Malformed, what).at(self.place(span, "")).fix(ENTRY)));
    }
}
