//! `backup` and `config check --online` without a cluster. `tests/e2e/cases/backup.py` has the rest.

mod common;

use common::Workplace;

#[test]
fn a_store_that_is_not_given_or_not_there_is_named() {
    let workplace = Workplace::new();
    workplace.run(&["backup", "list"], &[]).says(3, &["[CHK0115]", "--store"]);
    workplace.run(&["backup", "list", "--store", "absent"], &[]).says(4, &["[CHK0601]", "absent is not available"]);
    workplace.run(&["backup", "verify", "--store", "."], &[]).says(6, &["[CHK0602]", "has no backup"]);
    workplace.run(&["backup", "delete", "--store", "."], &[]).says(2, &["--keep"]);
}

#[test]
fn a_password_in_the_url_is_refused_and_not_shown() {
    let run = Workplace::new().run(&["config", "check"], &[("CHRONIK_TIER__URL", "s3://key:hunter2@bucket")]);
    run.says(3, &["`tier.url` is malformed"]);
    assert!(!run.stderr.contains("hunter2"));
}
