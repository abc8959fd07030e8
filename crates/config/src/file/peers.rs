//! The list of nodes in the file: one `[[peers]]` for each.

use std::ops::Range;

use chronik_units::suggest::closest;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::{NOT_READ, Reader, convert, type_name};
use crate::foreign;
use crate::peers::{ID, PEERS_TABLE, SERVICES};
use crate::problem::{Code, Problem};
use crate::settings::{Located, Origin, Peer};
use crate::value::{Kind, Value, ValueError};

/// What to write for a node.
const ENTRY: &str = "write one entry for each node, including this one:\n\
                     [[peers]]\n\
                     id = 1\n\
                     kafka = \"node1.example.com:9092\"\n\
                     wal = \"node1.example.com:9291\"\n\
                     raft = \"node1.example.com:5001\"";

impl Reader<'_> {
    pub(super) fn peers(&mut self, name: &Spanned<DeString<'_>>, value: &Spanned<DeValue<'_>>) {
        let entries = match value.get_ref() {
            DeValue::Array(entries) if !entries.is_empty() => entries,
            other => {
                let found = if matches!(other, DeValue::Array(_)) { "an empty list" } else { type_name(other) };
                let what = format!("`{PEERS_TABLE}` must be a list of the cluster's nodes, not {found}");
                self.peers = Some(Vec::new());
                return self.broken(&name.span(), what, ENTRY);
            }
        };
        let peers = entries.iter().map(|entry| self.peer(entry)).collect();
        self.list(&name.span(), peers);
    }

    /// Takes the list of nodes, of which a file has one.
    pub(super) fn list(&mut self, span: &Range<usize>, peers: Vec<Peer>) {
        if self.peers.is_some() {
            let problem = Problem::error(Code::GivenTwice, "the nodes of the cluster are listed twice")
                .at(self.place(span, ""))
                .why("the two lists may differ, and the server cannot know which one is right")
                .fix(format!("keep [[{PEERS_TABLE}]], and remove the list in [cluster]"));
            self.problems.push((span.start, problem));
        }
        self.peers = Some(peers);
    }

    fn peer(&mut self, entry: &Spanned<DeValue<'_>>) -> Peer {
        let DeValue::Table(fields) = entry.get_ref() else {
            let what = format!("a node in `{PEERS_TABLE}` must be a table, not {}", type_name(entry.get_ref()));
            self.broken(&entry.span(), what, ENTRY);
            return Peer::default();
        };
        let peer = Peer {
            id: self.field(fields, ID.name, ID.kind).and_then(|listed| {
                let Value::Integer(id) = listed.value else { return None };
                Some(Located { value: i32::try_from(id).ok()?, place: listed.place, origin: listed.origin })
            }),
            addresses: SERVICES.map(|service| {
                let listed = self.field(fields, service, Kind::Address)?;
                let Value::Address(value) = listed.value else { return None };
                Some(Located { value, place: listed.place, origin: listed.origin })
            }),
            own: Vec::new(),
        };
        self.unknown_fields(fields);
        self.missing_fields(fields, &entry.span());
        peer
    }

    pub(super) fn field(&mut self, fields: &DeTable<'_>, name: &str, kind: Kind) -> Option<Located<Value>> {
        self.field_of("peer", fields, name, kind)
    }

    pub(super) fn field_of(
        &mut self,
        entry: &str,
        fields: &DeTable<'_>,
        name: &str,
        kind: Kind,
    ) -> Option<Located<Value>> {
        let (_, value) = fields.iter().find(|(field, _)| field.get_ref() == name)?;
        let span = value.span();
        match convert(kind, value.get_ref()).map_err(|error| error.for_key(name)) {
            Ok(value) => {
                let (line, _) = self.position(span.start);
                let origin = Origin::File { file: self.name.to_owned(), line };
                Some(Located { value, place: self.place(&span, ""), origin })
            }
            Err(ValueError { reason, what, fix }) => {
                let problem = Problem::error(reason.code(), format!("`{name}` of a {entry}: {what}"))
                    .at(self.place(&span, ""))
                    .fix(fix);
                self.problems.push((span.start, problem));
                None
            }
        }
    }

    fn unknown_fields(&mut self, fields: &DeTable<'_>) {
        let known = || [ID.name].into_iter().chain(SERVICES);
        for (name, _) in fields.iter().filter(|(name, _)| !known().any(|known| name.get_ref() == known)) {
            let written = name.get_ref().as_ref();
            let (label, fix) = match (foreign::moved(written), closest(written, known())) {
                (Some(fix), _) => (String::new(), fix.to_owned()),
                (None, Some(near)) => (format!("did you mean `{near}`?"), format!("rename it to `{near}`")),
                (None, None) => (String::new(), "remove it: a peer has id, kafka, wal and raft".to_owned()),
            };
            let problem = Problem::error(Code::UnknownKey, format!("unknown key `{PEERS_TABLE}.{written}`"))
                .at(self.place(&name.span(), &label))
                .why(NOT_READ)
                .fix(fix);
            self.problems.push((name.span().start, problem));
        }
    }

    fn missing_fields(&mut self, fields: &DeTable<'_>, entry: &Range<usize>) {
        let names = [ID.name].into_iter().chain(SERVICES);
        let missing: Vec<_> = names.filter(|name| !fields.iter().any(|(field, _)| field.get_ref() == name)).collect();
        // Without `kafka`, `wal` or both, the other nodes learn these from the node.
        if missing.contains(&ID.name) || missing.contains(&"raft") {
            let what = format!("a peer lacks {}", missing.join(", "));
            self.broken(entry, what, "add the missing keys: id, and at least raft as host:port");
        }
    }

    fn broken(&mut self, span: &Range<usize>, what: String, fix: &str) {
        let why = "the nodes of a cluster find each other by this list, which must be the same on all of them";
        let problem = Problem::error(Code::BrokenPeers, what).at(self.place(span, "")).why(why).fix(fix);
        self.problems.push((span.start, problem));
    }
}
