//! Reads the tables of `[cluster.datacenters.links]`.

use std::ops::Range;

use chronik_units::suggest::closest;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::{NOT_READ, Reader, type_name};
use crate::problem::{Code, Place, Problem};
use crate::schema::Key;
use crate::schema::links::{BOOTSTRAP, LINK_KEYS, LINKS_TABLE, PREFIX};
use crate::settings::{Link, Located, Origin};

const EXAMPLE: &str = "write one table for each link, with the name of its remote site:\n\
                       [cluster.datacenters.links.east]\n\
                       bootstrap = [\"east1.example.com:9092\"]";

impl Reader<'_> {
    pub(super) fn links(&mut self, value: &Spanned<DeValue<'_>>) {
        match value.get_ref() {
            DeValue::Table(links) => {
                self.links = links.iter().filter_map(|(name, link)| self.link(name, link)).collect();
                self.links.sort_by(|a, b| a.name.value.cmp(&b.name.value));
            }
            other => {
                let what = format!("`{LINKS_TABLE}` must be a table, not {}", type_name(other));
                self.broken_link(Code::WrongType, &value.span(), what);
            }
        }
    }

    fn link(&mut self, name: &Spanned<DeString<'_>>, link: &Spanned<DeValue<'_>>) -> Option<Link> {
        let (span, shown) = (name.span(), name.get_ref().escape_debug().to_string());
        let DeValue::Table(fields) = link.get_ref() else {
            let what =
                format!("`{LINKS_TABLE}.{shown}` must be the table of a link, not {}", type_name(link.get_ref()));
            self.broken_link(Code::WrongType, &span, what);
            return None;
        };
        let problems_before = self.problems.len();
        let has_misspelled_bootstrap = self.unknown_link_keys(&shown, fields).contains(&BOOTSTRAP.name);
        if !has_misspelled_bootstrap && fields.iter().all(|(field, _)| field.get_ref() != BOOTSTRAP.name) {
            self.broken_link(Code::Missing, &span, format!("link `{shown}` lacks `{}`", BOOTSTRAP.name));
        }
        let field = |key: &&'static Key| {
            // Other keys refuse an empty text; an empty prefix is the same as none.
            let is_empty = |(name, value): (&Spanned<DeString<'_>>, &Spanned<DeValue<'_>>)| {
                name.get_ref() == key.name && value.get_ref().as_str() == Some("")
            };
            if key.name == PREFIX.name && fields.iter().any(is_empty) {
                return None;
            }
            let value = self.field_of("link", fields, key.name, key.kind).or_else(|| {
                let value = key.kind.parse(key.default?, false).expect("the defaults are values of their kind");
                Some(Located {
                    value,
                    place: Place::Given(format!("default of `{}`", key.name)),
                    origin: Origin::Default,
                })
            });
            Some((key.name, value?))
        };
        let fields = LINK_KEYS.iter().filter_map(field).collect();
        let origin = Origin::File { file: self.name.to_owned(), line: self.position(span.start).0 };
        let name = Located { value: name.get_ref().to_string(), place: self.place(&span, ""), origin };
        (self.problems.len() == problems_before).then_some(Link { name, fields })
    }

    /// Reports the keys that a link cannot have, and returns the names that it suggested for them.
    fn unknown_link_keys(&mut self, link: &str, fields: &DeTable<'_>) -> Vec<&'static str> {
        let names = LINK_KEYS.map(|key| key.name);
        let mut suggested = Vec::new();
        for (name, _) in fields.iter().filter(|(name, _)| !names.contains(&name.get_ref().as_ref())) {
            let written: &str = name.get_ref();
            let near = closest(written, names.into_iter())
                .or_else(|| names.into_iter().find(|name| written.starts_with(name)));
            let is_about_login = ["security", "sasl", "ssl", "tls"].iter().any(|word| written.starts_with(word));
            let fix = match near {
                Some(near) => format!("rename it to `{near}`"),
                None if is_about_login => {
                    "write TLS and SASL as Kafka's client properties into a file, and name it in \
                                           `client_config`"
                        .to_owned()
                }
                None => format!("remove it: a link has {}", names.join(", ")),
            };
            let label = near.map(|near| format!("did you mean `{near}`?")).unwrap_or_default();
            let what = format!("unknown key `{LINKS_TABLE}.{link}.{}`", written.escape_debug());
            let problem = Problem::error(Code::UnknownKey, what).at(self.place(&name.span(), &label));
            self.problems.push((name.span().start, problem.why(NOT_READ).fix(fix)));
            suggested.extend(near);
        }
        suggested
    }

    fn broken_link(&mut self, code: Code, span: &Range<usize>, what: String) {
        self.problems.push((span.start, Problem::error(code, what).at(self.place(span, "")).fix(EXAMPLE)));
    }
}
