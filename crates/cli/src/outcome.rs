//! Results of a command that changes topics or groups, one for each: a table, a document, and the exit code of the whole.

use serde_json::{Map, Value as Json, json};

use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::escaped;

/// The result for one name.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) name: String,
    pub(crate) result: Result<&'static str, Failure>,
    /// Further columns, the same for all outcomes of a command: header, key, value.
    pub(crate) details: Vec<(&'static str, &'static str, Json)>,
}

impl Outcome {
    pub(crate) fn new(name: impl Into<String>, result: Result<&'static str, Failure>) -> Outcome {
        Outcome { name: name.into(), result, details: Vec::new() }
    }
}

/// Prints what was done on standard output and errors on standard error. `header` names the first column.
pub(crate) fn finish(header: &'static str, outcomes: Vec<Outcome>, output: Output) -> Exit {
    let exit = exit_of(&outcomes);
    match output {
        Output::Table => print::out(&table(header, &outcomes)),
        output => print::document(&outcomes.iter().map(json_of).collect(), output),
    }
    for failure in outcomes.into_iter().filter_map(|outcome| outcome.result.err()) {
        failure.print();
    }
    exit
}

/// Empty where nothing was done: the errors say it all.
fn table(header: &'static str, outcomes: &[Outcome]) -> String {
    let done: Vec<_> = outcomes.iter().filter_map(|outcome| Some((outcome, *outcome.result.as_ref().ok()?))).collect();
    let Some((first, _)) = done.first() else { return String::new() };
    let mut columns = vec![Column::left(header), Column::left("RESULT")];
    columns.extend(first.details.iter().map(|(header, _, _)| Column::right(header)));
    let rows = done.iter().map(|(outcome, result)| {
        let mut row = vec![escaped(&outcome.name), (*result).to_owned()];
        row.extend(outcome.details.iter().map(|(_, _, value)| match value {
            Json::Null => "-".to_owned(),
            value => value.to_string(),
        }));
        row
    });
    print::aligned(&columns, &rows.collect::<Vec<_>>())
}

fn json_of(outcome: &Outcome) -> Json {
    let mut object = Map::new();
    object.insert("name".to_owned(), json!(outcome.name));
    object.insert("result".to_owned(), json!(outcome.result.as_ref().map_or("failed", |result| result)));
    object.insert("error".to_owned(), json!(outcome.result.as_ref().err().map(|failure| &failure.problem.what)));
    object.extend(outcome.details.iter().map(|(_, key, value)| ((*key).to_owned(), value.clone())));
    Json::Object(object)
}

fn exit_of(outcomes: &[Outcome]) -> Exit {
    let mut failed = outcomes.iter().filter_map(|outcome| outcome.result.as_ref().err());
    let Some(first) = failed.next() else { return Exit::Done };
    if 1 + failed.count() < outcomes.len() { Exit::Partly } else { first.exit }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_config::{Code, Problem};

    #[test]
    fn the_exit_code_tells_whole_from_partial_failure() {
        let done = || Outcome::new("a", Ok("created"));
        let failed = || {
            let failure = Failure::new(Problem::error(Code::NoTopic, "gone"), Exit::NotFound);
            Outcome::new("b", Err(failure))
        };
        assert_eq!(exit_of(&[done(), done()]), Exit::Done);
        assert_eq!(exit_of(&[failed(), failed()]), Exit::NotFound);
        assert_eq!(exit_of(&[done(), failed()]), Exit::Partly);
        assert_eq!(exit_of(&[]), Exit::Done);
        assert_eq!(json_of(&failed()), json!({"name": "b", "result": "failed", "error": "gone"}));
    }
}
