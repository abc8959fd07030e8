//! `search`: finds records through the HTTP API of a node. Kafka's protocol has no request that uses the index or names the
//! ranges that an answer lacks.

pub(crate) mod arguments;
mod follow;
mod hits;
mod offsets;
mod output;
mod pages;
mod summary;

use chronik_command::http::HttpClient;
use chronik_config::{Code, Place, Problem};
use chronik_query::Query;

use self::arguments::SearchArguments;
use self::output::Output;
use self::pages::Pages;
use crate::arguments::OldFlags;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::position;

pub(crate) fn run(arguments: &SearchArguments, old: &OldFlags) -> Exit {
    if let Err(failure) = check(&arguments.query()) {
        return failure.print();
    }
    arguments.http.run(&arguments.connection, old, async |client| search(arguments, client).await)
}

/// A wrong query needs no server to be explained.
fn check(query: &str) -> Result<(), Failure> {
    let Err(error) = Query::parse(query, position::now_ms()) else { return Ok(()) };
    let excerpt = error.excerpt(query).replace('\n', "\n      ");
    let what = format!("the query is wrong at character {}: {}", error.character, error.message);
    let problem = Problem::error(Code::Argument, what).at(Place::Given(excerpt)).fix(error.hint);
    Err(Failure::new(problem, Exit::Usage))
}

async fn search(arguments: &SearchArguments, client: HttpClient) -> Result<Exit, Failure> {
    let mut pages = Pages::new(client, arguments.timeout());
    if arguments.follow {
        return follow::run(arguments, pages).await;
    }
    let result = if arguments.offsets {
        offsets::run(arguments, &mut pages).await?
    } else if arguments.is_summary() {
        summary::run(arguments, &mut pages).await?
    } else {
        let mut output = Output::new(arguments, hits::wanted(arguments))?;
        hits::run(&mut pages, arguments.request(), arguments.oldest, &mut output).await?
    };
    if arguments.explain {
        pages.print_explanation(arguments.output);
    }
    Ok(pages.finish(&result))
}
