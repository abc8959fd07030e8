//! Three nodes write at once, each on the state that it has read so far, while the log is compacted and nodes restart.
//! `TEST_ALL_SEEDS` runs 50 times as many seeds.

use std::collections::{BTreeMap, HashMap};

use chronik_schema_registry::{Options, Outcome, Record, Registry, Response, Rights};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::{Node, avro, referring, request, with};

const SUBJECTS: [&str; 4] = ["a", "b", "c", ":.x:a"];

/// A rule that a run leaves out, to show that the checks notice.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutation {
    UnconditionalAppend,
    HighestIdLost,
    TombstonesRemovedEarly,
}

#[test]
fn concurrent_writers_give_no_id_twice_and_lose_none_and_compaction_keeps_the_state() {
    let seeds = if std::env::var_os("TEST_ALL_SEEDS").is_some() { 250 } else { 5 };
    let runs: Vec<Run> =
        (0..seeds).map(|seed| Run::play(seed, None).unwrap_or_else(|error| panic!("seed {seed}: {error}"))).collect();
    assert!(runs.iter().map(|run| run.conflicts).sum::<usize>() > 10 * runs.len());
    assert!(runs.iter().all(|run| run.log.len() < run.end_offset as usize && run.meanings.len() > 5));
}

#[test]
fn the_checks_notice_each_missing_rule() {
    for mutation in [Mutation::UnconditionalAppend, Mutation::HighestIdLost, Mutation::TombstonesRemovedEarly] {
        assert!((0..20).any(|seed| Run::play(seed, Some(mutation)).is_err()), "{mutation:?}");
    }
}

struct Writer {
    registry: Registry,
    /// A request, and the outcome that the node has not appended yet.
    pending: Option<(String, Outcome)>,
}

struct Run {
    random: Rng,
    mutation: Option<Mutation>,
    log: BTreeMap<i64, Record>,
    end_offset: i64,
    writers: [Writer; 3],
    /// Applies each record when it is appended, and so sees no compaction.
    witness: Node,
    /// The schema of each context and id that was ever committed.
    meanings: HashMap<(bool, i64), Value>,
    /// The ids of the committed versions that no request has deleted.
    live: BTreeMap<(String, i64), i64>,
    conflicts: usize,
}

impl Run {
    fn play(seed: u64, mutation: Option<Mutation>) -> Result<Self, String> {
        let writers = [(); 3].map(|()| Writer { registry: Registry::new(Options::default()), pending: None });
        let (log, meanings, live) = Default::default();
        let mut run = Self {
            random: Rng::with_seed(seed),
            mutation,
            log,
            end_offset: 0,
            writers,
            witness: Node::new(),
            meanings,
            live,
            conflicts: 0,
        };
        for _ in 0..1200 {
            let writer = run.random.usize(..3);
            match run.random.u8(..100) {
                0..2 => run.compact(),
                2..4 => run.writers[writer] = Writer { registry: Registry::new(Options::default()), pending: None },
                4..15 => run.read(writer, 3),
                _ if run.writers[writer].pending.is_some() => run.append(writer)?,
                _ => run.decide(writer)?,
            }
        }
        Ok(run)
    }

    fn read(&mut self, writer: usize, count: usize) {
        let registry = &mut self.writers[writer].registry;
        for (&offset, record) in self.log.range(registry.end_offset()..).take(count) {
            registry.apply(offset, &record.key, record.value.as_deref()).unwrap();
        }
        if self.log.range(registry.end_offset()..).next().is_none() {
            registry.skip_to(self.end_offset);
        }
    }

    /// Mostly reads to the end first. A node that does not must fail to append.
    fn decide(&mut self, writer: usize) -> Result<(), String> {
        if self.random.u8(..10) > 0 {
            self.read(writer, usize::MAX);
            // The mutation shows itself in the ids that follow.
            if self.mutation != Some(Mutation::HighestIdLost)
                && !self.writers[writer].registry.has_same_state(&self.witness.registry)
            {
                return Err(format!("node {writer} has another state at offset {}", self.end_offset));
            }
        }
        let (line, body) = self.random_request();
        let outcome =
            self.writers[writer].registry.handle(&request(&line, &body.to_string()), Rights::ALL, self.end_offset);
        self.writers[writer].pending =
            Some((line, outcome)).filter(|(_, outcome)| matches!(outcome, Outcome::Append { .. }));
        Ok(())
    }

    fn random_request(&mut self) -> (String, Value) {
        let random = &mut self.random;
        let (subject, other) = (SUBJECTS[random.usize(..4)], SUBJECTS[random.usize(..4)]);
        let (version, permanent) = (random.i64(1..6), random.bool());
        // An import may use an id again after its permanent deletion, so here each imported id has one schema.
        let id = 1000 * (1 + self.end_offset);
        let registration = format!("POST /subjects/{subject}/versions");
        match random.u8(..20) {
            0..7 => (registration, avro(random.usize(..12))),
            7 => (registration, referring(other, version)),
            8 | 9 => (registration, with(avro(random.usize(..12)), json!({ "id": id, "version": version }))),
            10..14 => (format!("DELETE /subjects/{subject}/versions/{version}?permanent={permanent}"), Value::Null),
            14..17 => (format!("DELETE /subjects/{subject}?permanent={permanent}"), Value::Null),
            17 => {
                (format!("PUT /config/{subject}"), json!({ "compatibility": if permanent { "NONE" } else { "FULL" } }))
            }
            18 => (
                format!("PUT /mode/{subject}?force={permanent}"),
                json!({ "mode": if version < 3 { "IMPORT" } else { "READWRITE" } }),
            ),
            _ => (format!("DELETE /mode/{subject}"), Value::Null),
        }
    }

    /// The writer learns of its own records only by reading them, as after a lost acknowledgement.
    fn append(&mut self, writer: usize) -> Result<(), String> {
        let Some((line, Outcome::Append { end_offset, records, response })) = self.writers[writer].pending.take()
        else {
            return Ok(());
        };
        if end_offset != self.end_offset && self.mutation != Some(Mutation::UnconditionalAppend) {
            self.conflicts += 1;
            return Ok(());
        }
        for record in records {
            self.witness.registry.apply(self.end_offset, &record.key, record.value.as_deref()).unwrap();
            self.log.insert(self.end_offset, record);
            self.end_offset += 1;
        }
        self.note(&line, &response)?;
        self.check_versions()
    }

    fn note(&mut self, line: &str, response: &Response) -> Result<(), String> {
        let answer: Value = serde_json::from_str(&response.body).unwrap();
        let subject = line.split(['/', '?']).nth(2).unwrap().to_owned();
        if line.starts_with("DELETE /subjects") {
            for number in answer.as_array().unwrap_or(&vec![answer.clone()]) {
                self.live.remove(&(subject.clone(), number.as_i64().unwrap()));
            }
        } else if line.starts_with("POST") {
            let (id, meaning) =
                (answer["id"].as_i64().unwrap(), json!([answer["schema"], answer["references"], answer["guid"]]));
            if *self.meanings.entry((subject.starts_with(':'), id)).or_insert(meaning.clone()) != meaning {
                return Err(format!("the id {id} is given twice"));
            }
            if self.live.insert((subject, answer["version"].as_i64().unwrap()), id).is_some() {
                return Err(format!("{line} has replaced a version"));
            }
        }
        Ok(())
    }

    /// Exactly the versions that were acknowledged and not deleted are live, and all references resolve.
    fn check_versions(&mut self) -> Result<(), String> {
        let mut live = BTreeMap::new();
        for version in self.witness.get("/schemas?subjectPrefix=:*:&deleted=true").as_array().unwrap() {
            let (subject, number) = (version["subject"].as_str().unwrap(), version["version"].as_i64().unwrap());
            if version["deleted"] == false {
                live.insert((subject.to_owned(), number), version["id"].as_i64().unwrap());
            }
            let line = format!("GET /subjects/{subject}/versions/{number}?deleted=true&format=resolved");
            if version["references"].is_array() && self.witness.send(Rights::ALL, &line, &Value::Null).status != 200 {
                return Err(format!("a reference of {subject} is lost"));
            }
        }
        if live == self.live { Ok(()) } else { Err(format!("{live:?} are live, not {:?}", self.live)) }
    }

    /// Keeps the last record of each key below a random offset. A tombstone goes once every node has read it.
    fn compact(&mut self) {
        let limit = self.random.i64(0..=self.end_offset);
        let slowest = self.writers.iter().map(|writer| writer.registry.end_offset()).filter(|&offset| offset > 0).min();
        let tombstones_before =
            slowest.filter(|_| self.mutation != Some(Mutation::TombstonesRemovedEarly)).unwrap_or(limit);
        let last: HashMap<Vec<u8>, i64> =
            self.log.range(..limit).map(|(&offset, record)| (record.key.clone(), offset)).collect();
        self.log.retain(|&offset, record| {
            let is_lost =
                self.mutation == Some(Mutation::HighestIdLost) && record.key.starts_with(br#"{"keytype":"HIGHEST_ID""#);
            let is_needed = || last[&record.key] == offset && (record.value.is_some() || offset >= tombstones_before);
            !is_lost && (offset >= limit || is_needed())
        });
    }
}
