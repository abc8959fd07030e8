//! Offsets from a file: what `group describe -o json` prints, or a table as Kafka's tools and spreadsheets write it.

use std::path::Path;

use chronik_config::{Code, Place, Problem, decode_text};
use serde_json::Value as Json;

use super::committed::Offsets;
use super::table;
use crate::connection::Failure;
use crate::exit::Exit;

/// The offsets of `group` in a file.
pub(super) fn read(path: &Path, group: &str) -> Result<Offsets, Failure> {
    let fail = |code, what: String, why: String, fix: &str| {
        let place = Place::flag("--from-file", &path.display().to_string());
        let problem = Problem::error(code, what).at(place).why(why).fix(fix);
        Failure::new(problem, Exit::Usage)
    };
    let unreadable = |why, fix| fail(Code::Argument, "the file of offsets cannot be read".to_owned(), why, fix);
    let bytes = std::fs::read(path).map_err(|error| unreadable(error.to_string(), "check the path"))?;
    let text = decode_text(bytes).map_err(|error| unreadable(error.why, error.fix))?;
    let offsets = parse(&text, group).map_err(|what| {
        let fix = "use the output of `group describe -o json`, or lines of TOPIC,PARTITION,OFFSET";
        fail(Code::Argument, crate::text::escaped(&what), String::new(), fix)
    })?;
    match offsets.is_empty() {
        true => Err(fail(
            Code::Argument,
            format!("the file holds no offset of group `{}`", crate::text::escaped(group)),
            String::new(),
            "name the group that the file is about, or another file",
        )),
        false => Ok(offsets),
    }
}

fn parse(text: &str, group: &str) -> Result<Offsets, String> {
    let text = text.trim_start_matches('\u{feff}');
    match text.trim_start().starts_with(['{', '[']) {
        true => parse_json(text, group),
        false => table::parse(text, group),
    }
}

/// The group's own entry; where the file has only one group, that one, so that offsets can be copied to another group.
fn parse_json(text: &str, group: &str) -> Result<Offsets, String> {
    let document: Json = serde_json::from_str(text).map_err(|error| format!("the file is not JSON: {error}"))?;
    let groups = match &document {
        Json::Array(groups) => groups.as_slice(),
        single => std::slice::from_ref(single),
    };
    let is_own = |entry: &&Json| entry["group"] == group;
    let entry = groups.iter().find(is_own).or(if groups.len() == 1 { groups.first() } else { None });
    let offsets = entry.and_then(|entry| entry["offsets"].as_array()).map(Vec::as_slice).unwrap_or_default();
    // Partitions that are assigned and have no offset are not reset.
    let committed = offsets.iter().filter(|offset| offset.get("committed_offset") != Some(&Json::Null));
    let mut found = Offsets::new();
    for entry in committed {
        let wrong = || format!("`{entry}` needs `topic`, and `partition` and `committed_offset` as whole numbers");
        let (partition, offset) = offset_of(entry).ok_or_else(wrong)?;
        table::insert(&mut found, partition, offset)?;
    }
    Ok(found)
}

fn offset_of(offset: &Json) -> Option<((String, i32), i64)> {
    let partition = i32::try_from(offset["partition"].as_i64()?).ok()?;
    let committed = offset["committed_offset"].as_i64().filter(|offset| *offset >= 0)?;
    Some(((offset["topic"].as_str()?.to_owned(), partition), committed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expected() -> Offsets {
        Offsets::from([(("t".to_owned(), 0), 5), (("t".to_owned(), 1), 7)])
    }

    #[test]
    fn the_output_of_describe_is_read() {
        let offsets = r#""offsets": [{"topic": "t", "partition": 0, "committed_offset": 5, "lag": 1},
            {"topic": "t", "partition": 1, "committed_offset": 7}, {"topic": "t", "partition": 2, "committed_offset": null}]"#;
        let one = format!(r#"[{{"group": "g", {offsets}}}]"#);
        assert_eq!(parse(&one, "g"), Ok(expected()));
        assert_eq!(parse(&one, "copy"), Ok(expected()), "a file of one group serves another");
        let two = format!(r#"[{{"group": "g", {offsets}}}, {{"group": "h", "offsets": []}}]"#);
        assert_eq!(parse(&two, "g"), Ok(expected()));
        assert_eq!(parse(&two, "copy"), Ok(Offsets::new()));
        let misspelled = one.replacen("committed_offset", "commited_offset", 1);
        assert!(parse(&misspelled, "g").expect_err("no offset").contains("`committed_offset`"));
        assert!(parse("[{", "g").expect_err("cut").contains("not JSON"));
    }

    #[test]
    fn lines_with_commas_are_read() {
        assert_eq!(parse("\u{feff}topic,partition,offset\r\nt,0,5\r\n\"t\",1,7\r\n", "g"), Ok(expected()));
        assert_eq!(parse("g,t,0,5\ng,t,1,7\nh,t,2,9\n", "g"), Ok(expected()));
        assert!(parse("t,0,5\nt,x,1", "g").expect_err("no number").starts_with("line 2"));
        assert!(parse("t,0,x\nt,1,7", "g").expect_err("no header").starts_with("line 1"));
        assert!(parse("t,0", "g").expect_err("too short").starts_with("line 1 has 2 cells"));
    }
}
