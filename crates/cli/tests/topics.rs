//! `topic` as a script runs it: nothing that cannot be brought back goes by accident.

mod common;

use std::io::{Read, Write};

use common::Workplace;
use common::server::Server;

#[test]
fn a_topic_is_deleted_only_when_that_is_confirmed() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &[], &[]);
    let at = format!("127.0.0.1:{}", server.port);
    let run = |arguments: &[&str]| workplace.run(&[arguments, &["-b", &at]].concat(), &[]);
    run(&["topic", "create", "orders"]).says(0, &[]);
    run(&["topic", "delete", "orders"]).says(7, &["[CHK0506]", "--yes"]);
    assert!(run(&["topic", "list"]).stdout.contains("orders"));
    run(&["topic", "delete", "orders", "--yes"]).says(0, &[]);
    assert!(!run(&["topic", "list"]).stdout.contains("orders"));
}

#[test]
fn the_timeout_holds_for_the_first_connection() {
    // Connections wait in the system's queue, and nothing answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let address = silent.local_addr().expect("bound").to_string();
    let run = Workplace::new().run(&["topic", "list", "-b", &address, "--timeout", "200ms"], &[]);
    run.says(4, &["error[CHK0501]: no broker answers", "no answer within 200ms"]);
}

#[test]
fn an_incomplete_login_is_refused_before_a_connection_is_made() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let address = silent.local_addr().expect("bound").to_string();
    let run = Workplace::new().run(&["topic", "list", "-b", &address, "-X", "security.protocol=SASL_PLAINTEXT"], &[]);
    run.says(3, &["[CHK0115]", "sasl.mechanism is missing"]);
}

#[test]
fn a_truncated_response_is_reported_as_a_fault_of_the_broker() {
    /// No error, and Metadata in the versions 0 to 12.
    const API_VERSIONS: &[u8] = &[0, 0, 2, 0, 3, 0, 0, 0, 12, 0, 0, 0, 0, 0, 0];
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let address = listener.local_addr().expect("it has one").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut length = [0; 4];
            while stream.read_exact(&mut length).is_ok() {
                let mut request = vec![0; u32::from_be_bytes(length) as usize];
                stream.read_exact(&mut request).expect("a whole request");
                let body: &[u8] = if request.starts_with(&[0, 18]) { API_VERSIONS } else { &[] };
                let size = u32::try_from(4 + body.len()).expect("it is short").to_be_bytes();
                stream.write_all(&[&size[..], &request[4..8], body].concat()).expect("the command reads");
            }
        }
    });
    let run = Workplace::new().run(&["topic", "list", "-b", &address], &[]);
    run.says(1, &["error[CHK0504]", "malformed MetadataResponse"]);
}
