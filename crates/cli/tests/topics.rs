//! `topic` as a script runs it: nothing that cannot be brought back goes by accident.

mod common;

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
