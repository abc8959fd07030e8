//! Explains a wrong query, with a mark under the mistake.

use chronik_config::{Code, Place, Problem};
use chronik_query::Query;

use crate::connection::Failure;
use crate::exit::Exit;

pub(crate) fn check(query: &str) -> Result<(), Failure> {
    let Err(error) = Query::parse(query, chronik_units::time::now_ms()) else { return Ok(()) };
    let excerpt = error.excerpt(query).replace('\n', "\n      ");
    let what = format!("the query is wrong at character {}: {}", error.character, error.message);
    let problem = Problem::error(Code::Argument, what).at(Place::Given(excerpt)).fix(error.hint);
    Err(Failure::new(problem, Exit::Usage))
}
