//! `resend`: has a node send stored records again. The command asks for a preview, and then for exactly those records.

pub(crate) mod arguments;
mod request;
mod tables;

use std::time::Duration;

use chronik_config::{Code, Problem};
use serde_json::Value as Json;

use self::arguments::ResendArguments;
use self::request::Request;
use crate::arguments::{OldFlags, Output};
use crate::confirm::confirm_in;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::{EventReader, HttpClient};
use crate::interrupt::interrupted;
use crate::print;
use crate::search::pages::list;
use crate::text::counted;

const PATH: &str = "/api/v1/records:resend";
/// A node sends a comment every 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub(crate) fn run(arguments: &ResendArguments, old: &OldFlags) -> Exit {
    match Request::of(arguments) {
        Ok(request) => {
            arguments.http.run(&arguments.connection, old, async |client| resend(arguments, request, &client).await)
        }
        Err(failure) => failure.print(),
    }
}

async fn resend(arguments: &ResendArguments, mut request: Request, client: &HttpClient) -> Result<Exit, Failure> {
    let (mut sent, output) = (arguments.skip.unwrap_or(0), arguments.output.output);
    let preview = exchange(client, &request, &mut sent).await?.map_err(|problem| refusal(client, &problem))?;
    for warning in list(&preview["warnings"]).iter().filter_map(Json::as_str) {
        print::remark(&format!("warning: {warning}"));
    }
    let (count, plan) = (preview["count"].as_u64().unwrap_or_default(), preview["plan"].as_str().unwrap_or_default());
    if count <= sent {
        show(&preview, output, |_| String::new());
        print::remark(if count == 0 { "no record matches; nothing was sent" } else { "no record is left to send" });
        return Ok(Exit::Done);
    }
    let records = counted((count - sent) as usize, "record");
    if arguments.dry_run {
        show(&preview, output, tables::preview);
        print::remark(&format!("would send {records}; to send exactly these, replace --dry-run with --plan {plan}"));
        return Ok(Exit::Done);
    }
    if !arguments.yes {
        print::remark(&tables::preview(&preview));
        confirm_in(&format!("the cluster at {}", client.url()), &format!("send {records}"))?;
    }

    (request.options["plan"], request.options["dry_run"]) = (plan.into(), false.into());
    let ended = tokio::select! {
        ended = exchange(client, &request, &mut sent) => ended,
        Ok(()) = interrupted() => Err(Failure::new(Problem::error(Code::Unconfirmed, "interrupted"), Exit::Interrupted)),
    };
    let (failure, state) = match ended {
        Ok(Ok(result)) => {
            show(&result, output, tables::result);
            print::remark(&format!("sent {records}"));
            return Ok(Exit::Done);
        }
        Ok(Err(problem)) if sent == arguments.skip.unwrap_or(0) && problem["uncertain"].as_u64().unwrap_or(0) == 0 => {
            return Err(refusal(client, &problem));
        }
        Ok(Err(problem)) => (client.failure_of(&problem), problem["title"].as_str().unwrap_or_default().to_owned()),
        Err(failure) => (failure, format!("{sent} of {count} records were sent, and more may have been")),
    };
    let exit = failure.print();
    print::remark(&format!("incomplete: {state}. To continue, repeat the command with --plan {plan} --skip {sent}"));
    Ok(if exit == Exit::Interrupted { exit } else { Exit::Partly })
}

/// Returns the node's result or its problem, and keeps `sent` up to date. The outer error means that neither has arrived.
async fn exchange(client: &HttpClient, request: &Request, sent: &mut u64) -> Result<Result<Json, Json>, Failure> {
    let mut stream = client.stream(PATH, request).await.map_err(|failure| match failure.exit {
        Exit::NotFound => Failure::new(failure.problem.fix("use a node of version 0.12 or later"), Exit::NotFound),
        _ => failure,
    })?;
    let mut events = EventReader::default();
    while let Some(chunk) = stream.next(SILENCE_MAX).await? {
        for (name, data) in events.read(&chunk) {
            *sent = data["sent"].as_u64().unwrap_or(*sent);
            match name.as_slice() {
                b"done" if data["count"].is_u64() => return Ok(Ok(data)),
                b"problem" => return Ok(Err(data)),
                _ => {}
            }
        }
    }
    let problem = Problem::error(Code::Unreachable, format!("{} has closed the connection", client.url()));
    Err(Failure::new(problem.fix("check that node, or use another one"), Exit::Unreachable))
}

/// Explains a problem that has come before the first record was written.
fn refusal(client: &HttpClient, problem: &Json) -> Failure {
    let mut problem = problem.clone();
    problem["detail"] = format!("nothing was sent: {}", problem["detail"].as_str().unwrap_or_default()).into();
    let failure = client.failure_of(&problem);
    if problem["code"] == "INCOMPLETE_SEARCH" { Failure { exit: Exit::Incomplete, ..failure } } else { failure }
}

fn show(document: &Json, output: Output, table: fn(&Json) -> String) {
    match output {
        Output::Table => print::out(&table(document)),
        _ => print::document(document, output),
    }
}
