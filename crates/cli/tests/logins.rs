//! The error codes of `certs` and of logins. The end-to-end cases in `commands_logins.py` test the behaviour.

mod common;

use std::os::unix::fs::PermissionsExt;

use common::Workplace;
use common::server::Server;

#[test]
fn an_authority_is_not_overwritten() {
    let workplace = Workplace::new();
    workplace.run(&["certs", "renew", "node1"], &[]).says(6, &["error[CHK0509]"]);
    workplace.run(&["certs", "create"], &[]).says(0, &[]);
    workplace.run(&["certs", "create"], &[]).says(7, &["error[CHK0512]: certs/ca.crt exists already", "certs renew"]);
}

#[test]
fn a_login_at_a_plain_listener_and_a_password_in_an_argument_are_named() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &[], &[]);
    let login = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=a -X sasl.password=b";
    let line = format!("topic list -b 127.0.0.1:{} {login}", server.port);
    let run = workplace.run(&line.split(' ').collect::<Vec<_>>(), &[]);
    run.says(3, &["warning[CHK0116]: -X sasl.password", "error[CHK0510]", "the listener does not use SASL"]);
}

#[test]
fn a_credentials_file_that_all_users_can_read_is_named() {
    let workplace = Workplace::with_file("[tier]\nurl = \"s3://bucket/prefix\"\ncredentials_file = \"keys\"\n");
    let file = workplace.path().join("keys");
    std::fs::write(&file, "[default]\n").expect("a file can be written");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)).expect("the file is ours");
    let run = workplace.run(&["config", "check", "-c", "chronik.toml"], &[]);
    run.says_together(&["warning[CHK0114]", "every user of this machine can read keys"]);
}

#[test]
fn a_request_that_no_acl_allows_has_its_own_code() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &[], &[("CHRONIK_ACL__ENABLED", "true")]);
    let address = format!("127.0.0.1:{}", server.port);
    let run = workplace.run(&["topic", "create", "t", "-b", &address], &[]);
    run.says(5, &["error[CHK0514]", "TOPIC_AUTHORIZATION_FAILED"]);
}
