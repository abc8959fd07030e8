//! `search`: finds records through the HTTP API of a node. Kafka's protocol has no request that uses the index or names the
//! ranges that an answer lacks.

pub(crate) mod arguments;
mod follow;
mod hits;
mod offsets;
mod output;
pub(crate) mod pages;
mod summary;
pub(crate) mod syntax;

use self::arguments::SearchArguments;
use self::output::Output;
use self::pages::Pages;
use crate::arguments::OldFlags;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::HttpClient;

pub(crate) fn run(arguments: &SearchArguments, old: &OldFlags) -> Exit {
    // A node searches a wrong query as text, and refuses it if no record has that. New records give no such evidence.
    if arguments.follow
        && let Err(failure) = syntax::check(&arguments.query())
    {
        return failure.print();
    }
    arguments.http.run(&arguments.connection, old, async |client| search(arguments, client).await)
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
