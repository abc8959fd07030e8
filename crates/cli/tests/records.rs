//! `produce` and `consume` as a script runs them: how they end, and what they say about input and records that are not there.

mod common;

use std::io::Write;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use common::server::Server;
use common::{Run, Workplace, dev};
use serde_json::Value;

/// A node with the topic `t`, which has one record.
struct Place {
    workplace: Workplace,
    server: Server,
}

impl Place {
    fn new() -> Place {
        let workplace = Workplace::new();
        let server = Server::start(&workplace, &[], &[]);
        let place = Place { workplace, server };
        place.run(&["topic", "create", "t"]).says(0, &[]);
        let mut producer =
            place.command(&["produce", "t", "-q"]).stdin(Stdio::piped()).spawn().expect("the binary runs");
        producer.stdin.take().expect("it is piped").write_all(b"one\n").expect("it reads");
        assert!(producer.wait().expect("it ends").success());
        place
    }

    fn command(&self, arguments: &[&str]) -> std::process::Command {
        let address = format!("127.0.0.1:{}", self.server.port);
        self.workplace.command(&[arguments, &["-b", &address]].concat())
    }

    fn run(&self, arguments: &[&str]) -> Run {
        self.command(arguments).output().expect("the binary runs").into()
    }

    /// Waits until group `g` is in this state.
    #[track_caller]
    fn until_group_is(&self, state: &str, limit: Duration) {
        let start = Instant::now();
        loop {
            let groups = self.run(&["group", "list", "-o", "json"]).stdout;
            let groups: Value = serde_json::from_str(&groups).expect("JSON");
            if groups[0]["state"] == state {
                return;
            }
            assert!(start.elapsed() < limit, "not {state}: {groups}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

fn spawn(place: &Place, arguments: &[&str]) -> Child {
    place.command(arguments).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary runs")
}

#[test]
fn every_signal_that_ends_a_member_makes_it_leave_its_group() {
    let place = Place::new();
    for signal in ["INT", "TERM", "HUP"] {
        let mut member = spawn(&place, &["consume", "t", "--group", "g"]);
        place.until_group_is("Stable", Duration::from_secs(30));
        dev::signal(signal, member.id());
        assert_eq!(member.wait().expect("it ends").code(), Some(130), "SIG{signal}");
        place.until_group_is("Empty", Duration::from_secs(5));
    }
}

#[test]
fn a_range_beyond_the_end_is_reported_at_once() {
    let place = Place::new();
    let start = Instant::now();
    let run = place.run(&["consume", "t", "--from", "0:5"]);
    run.says(11, &["warning: partition 0 of topic `t` ends at offset 1, before the requested end 5", "--from 0:"]);
    assert_eq!(run.stdout, "one\n");
    assert!(!run.stderr.contains("transaction"), "{}", run.stderr);
    assert!(start.elapsed() < Duration::from_secs(3), "{:?}", start.elapsed());
    let beyond = place.run(&["consume", "t", "--from", "3:5"]);
    beyond.says(11, &["ends at offset 1"]);
    assert_eq!(beyond.stderr.lines().count(), 1, "{}", beyond.stderr);
    place.run(&["consume", "t", "--from", "0:5", "--exit"]).says(0, &[]);
    place.run(&["consume", "t", "--from", "0:5", "--group", "g"]).says(11, &["ends at offset 1"]);
}

#[test]
fn input_that_cannot_be_used_is_no_error_of_the_configuration() {
    let place = Place::new();
    std::fs::write(place.workplace.path().join("utf-16"), b"\xff\xfea\0\n\0").expect("a file can be written");
    place.run(&["produce", "t", "utf-16"]).says(1, &["error[CHK0507]", "iconv -f UTF-16"]);
    place.run(&["group", "reset", "g", "--from-file", "missing"]).says(2, &["error[CHK0508]"]);
    place.run(&["topic", "set", "t"]).says(2, &["error[CHK0508]"]);
}

#[test]
fn output_that_cannot_be_written_has_its_own_code() {
    let place = Place::new();
    let full = std::fs::File::options().write(true).open("/dev/full").expect("Linux has it");
    let mut consumer = place.command(&["consume", "t", "--from", "start", "--exit"]);
    Run::from(consumer.stdout(full).output().expect("the binary runs")).says(1, &["error[CHK0511]"]);
}

#[test]
fn a_restore_over_an_existing_topic_is_not_reported_as_a_damaged_backup() {
    let place = Place::new();
    std::fs::create_dir(place.workplace.path().join("store")).expect("a directory can be created");
    place.run(&["backup", "create", "--store", "store"]).says(0, &[]);
    place.run(&["backup", "restore", "--store", "store"]).says(7, &["error[CHK0603]: topic `t` exists"]);
}
