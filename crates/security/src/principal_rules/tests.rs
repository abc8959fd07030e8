use super::*;

fn user(rules: &str, subject: &str) -> Option<String> {
    PrincipalRules::parse(rules).unwrap().user(subject)
}

#[test]
fn the_first_rule_that_matches_the_whole_subject_applies() {
    let rules = "RULE:^CN=(.*?),OU=Apps.*$/$1/L,\n RULE:CN=([^,]*),OU=([^,]*)/$1@$2/U , DEFAULT,";
    assert_eq!(user(rules, "CN=Orders,OU=Apps,O=Example").unwrap(), "orders");
    assert_eq!(user(rules, "CN=alice,OU=ops").unwrap(), "ALICE@OPS");
    assert_eq!(user(rules, "CN=alice,OU=ops,O=Other").unwrap(), "CN=alice,OU=ops,O=Other");
    assert_eq!(user("RULE:CN=a|CN=b/admin/", "CN=alice"), None);
    assert_eq!(user("RULE:CN=(.*)/$1/,DEFAULT", "CN="), None);
}

#[test]
fn replacements_follow_java() {
    assert_eq!(user(r"RULE:CN=(.*)\/(?<host>.*)/$1_x\/${host}$13$7\$1/", "CN=a/b").unwrap(), "a_x/ba3$7$1");
}

#[test]
fn an_invalid_rule_is_named_by_its_number() {
    for rule in ["default", "DEFAULT/L", "RULE:a/b", "RULE:a/b/LU", "RULE:(/b/", "RULE:a)|(b/c/", "RULE:a/${b}/"] {
        assert_eq!(PrincipalRules::parse(&format!("DEFAULT,{rule}")).unwrap_err().number, 2, "{rule}");
    }
    assert!(PrincipalRules::parse(" ").is_err());
}

#[test]
fn patterns_give_the_names_that_kafka_gives() {
    let mut differences = Vec::new();
    for row in include_str!("../../testdata/principal_rules.tsv").split_terminator('\n') {
        let [rules, subject, expected] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("{row}") };
        let name = PrincipalRules::parse(rules).map(|rules| rules.user(subject));
        if name.as_ref().map_or("INVALID", |name| name.as_deref().unwrap_or("REFUSED")) != expected {
            differences.push(format!("{row}: {name:?}"));
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

#[test]
fn a_subject_that_takes_too_many_steps_gets_no_name() {
    assert_eq!(user(r"RULE:CN=((a|aa)+)+\1b/x/,DEFAULT", &format!("CN={}", "a".repeat(60))), None);
}

#[test]
fn a_subject_that_is_too_long_for_a_pattern_gets_no_name() {
    let subject = "a".repeat(SUBJECT_BYTES_MAX + 1);
    assert_eq!(user("RULE:^(a+)$/$1/,DEFAULT", &subject), None);
    assert!(user("RULE:^(a+)$/$1/", &subject[1..]).is_some() && user("DEFAULT", &subject).is_some());
}

#[test]
fn an_anchored_rule_that_does_not_match_passes_an_ordinary_subject_on() {
    let subject = "CN=paymentsreconciliationservice,OU=Batch";
    assert_eq!(user(r"RULE:^CN=((?:[a-z]+-?)+),OU=Apps$/$1/,DEFAULT", subject).unwrap(), subject);
}
