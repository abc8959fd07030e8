//! `[cluster.datacenters]`: the settings that are accepted, and the refusals.

use serde_json::{Value, json};

use crate::common::Workplace;

const CHECK: &[&str] = &["config", "check", "-c", "chronik.toml"];
const JOIN: &str = "[cluster.discovery]\nmode = \"join\"\njoin = [\"127.0.0.1:5001\"]\n";
const SITES: &str = "[cluster.datacenters]\nlocal = \"a\"\nremotes = [\"b\", \"c\"]\nreplication_mode = \"sync\"\n";

#[test]
fn sites_come_from_the_file_or_from_variables() {
    let workplace = Workplace::with_file(&format!("{JOIN}{SITES}"));
    let remotes = |variables: &[(&str, &str)]| {
        let run = workplace.run(&["config", "show", "-c", "chronik.toml", "-o", "json"], variables);
        run.says(0, &[]);
        serde_json::from_str::<Value>(&run.stdout).expect("JSON")["cluster"]["datacenters"]["remotes"].clone()
    };
    assert_eq!(remotes(&[]), json!(["b", "c"]));
    assert_eq!(remotes(&[("CHRONIK_CLUSTER__DATACENTERS__REMOTES", "c, d")]), json!(["c", "d"]));
}

#[test]
fn a_link_is_shown_and_its_client_config_is_checked() {
    let link = "[cluster.datacenters.links.b]\nbootstrap = [\"127.0.0.1:1\"]\nclient_config = \"b.properties\"\n";
    let workplace = Workplace::with_file(&format!("{}{link}", SITES.replace("sync", "async")));
    let run = workplace.run(&["config", "show", "-c", "chronik.toml", "-o", "json"], &[]);
    let shown = serde_json::from_str::<Value>(&run.stdout).expect("JSON");
    let link = &shown["cluster"]["datacenters"]["links"]["b"];
    assert_eq!((&link["bootstrap"], &link["topics"]), (&json!(["127.0.0.1:1"]), &json!(["*"])));
    let table = workplace.run(&["config", "show", "-c", "chronik.toml"], &[]).stdout;
    assert!(table.contains("cluster.datacenters.links.b.sync_interval"), "{table}");

    for command in [CHECK, &["start", "-c", "chronik.toml"]] {
        workplace.run(command, &[]).says(3, &["link `b`: cannot read the client properties b.properties"]);
    }
    std::fs::write(workplace.path().join("b.properties"), "client.id=a\n").expect("writes");
    workplace.run(CHECK, &[]).says(0, &[]);
}

#[test]
fn sites_that_cannot_work_are_refused_with_one_error_and_its_fix() {
    let changed = |from: &str, to: &str| format!("{JOIN}{}", SITES.replace(from, to));
    let refusals = [
        (changed(", \"c\"", ""), "needs at least three sites", "add a third site"),
        (changed("\"c\"", "\"a\""), "`remotes` lists a, which is `local`", "remove a from `remotes`"),
        (changed("\"c\"", "\"b\""), "b is listed twice", "each other site once"),
        (changed("\"c\"", "\"c,d\""), "cannot be the name of a site", "1 to 63 letters"),
        (changed("[\"b\", \"c\"]", "\"b\""), "expected list of names", "write them as a list"),
        (changed("local = \"a\"", ""), "needs `local`", "set all three keys"),
        (format!("{JOIN}{SITES}[cluster.datacenters.links.b]\nbootstrap = [\"b:1\"]\n"), "links need", "async"),
        (format!("{JOIN}{SITES}[raft]\nvoters = 1\n"), "at least 3 `voters`", "3 or 5"),
        (format!("{SITES}[replication]\nfollowers = [\"127.0.0.1:1\"]\n"), "one configured leader", "[[peers]]"),
    ];
    for (file, cause, fix) in refusals {
        let run = Workplace::with_file(&file).run(CHECK, &[]);
        run.says(3, &[cause, fix]);
        assert_eq!(run.stderr.matches("error[").count(), 1, "{}", run.stderr);
    }
}
