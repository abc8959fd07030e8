//! Fetches schemas for the thread that prints, and warns about records that stay undecoded.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_schema::{Schema, SchemaId};
use tokio::sync::{mpsc, oneshot};

use super::arguments::ConsumeArguments;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::Method;
use crate::print::{self, harmless};
use crate::record_text::consume::decode::{Decoder, FetchError, Schemas, Undecoded};
use crate::schema_client::{Registry, path_of};

/// Records that get a warning of their own.
const WARNINGS_MAX: u64 = 10;

type Request = (SchemaId, String, oneshot::Sender<Result<Schema, FetchError>>);

/// The decoder's side of the channel.
struct Fetcher {
    requests: mpsc::UnboundedSender<Request>,
    undecoded: AtomicU64,
}

/// Runs `work` with a decoder, and fetches its schemas meanwhile.
pub(super) async fn with_decoder(
    arguments: &ConsumeArguments,
    registry: Registry,
    work: impl AsyncFnOnce(Decoder) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    let (requests, mut received) = mpsc::unbounded_channel::<Request>();
    let fetcher = Arc::new(Fetcher { requests, undecoded: AtomicU64::new(0) });
    let failure = RefCell::new(None);
    let serve = async {
        while let Some((id, subject, reply)) = received.recv().await {
            let _ = reply.send(match fetch(&registry, id, &subject).await {
                Ok(schema) => schema.map_err(FetchError::Unusable),
                // `work` still writes the earlier records, commits them and leaves its group.
                Err(cause) => {
                    failure.replace(Some(cause));
                    Err(FetchError::Unavailable)
                }
            });
        }
    };
    let outcome = tokio::select! {
        outcome = work(Decoder::new(fetcher.clone(), arguments.decode_key, arguments.decode)) => outcome,
        () = serve => unreachable!("`fetcher` keeps the channel open"),
    };
    let undecoded = fetcher.undecoded.load(Ordering::Relaxed);
    if undecoded > WARNINGS_MAX {
        print::remark(&format!("warning: {undecoded} keys and values in all were not decoded"));
    }
    match (failure.take(), outcome) {
        (Some(failure), _) => Err(failure),
        (None, Ok(Exit::Done)) if undecoded > 0 => Ok(Exit::Incomplete),
        (None, outcome) => outcome,
    }
}

async fn fetch(registry: &Registry, id: SchemaId, subject: &str) -> Result<Result<Schema, String>, Failure> {
    match registry.ask(Method::GET, &path_of(id, Some(subject)), None).await? {
        Ok(version) => {
            let schema = registry.parse(&version, subject).await?;
            Ok(schema.map_err(|cause| format!("schema {id} cannot be used: {cause}")))
        }
        Err(refusal) if refusal.is_absence() => Ok(Err(format!("the registry has no schema {id}"))),
        Err(refusal) => Err(refusal.failure),
    }
}

impl Schemas for Fetcher {
    fn fetch(&self, id: SchemaId, subject: &str) -> Result<Schema, FetchError> {
        let (reply, answer) = oneshot::channel();
        self.requests.send((id, subject.to_owned(), reply)).map_err(|_| FetchError::Unavailable)?;
        answer.blocking_recv().unwrap_or(Err(FetchError::Unavailable))
    }

    fn report(&self, &Undecoded { topic, partition, offset, part, cause }: &Undecoded<'_>) {
        if self.undecoded.fetch_add(1, Ordering::Relaxed) < WARNINGS_MAX {
            print::remark(&harmless(&format!(
                "warning: the {part} at offset {offset} of partition {partition} of topic `{topic}` is not decoded: {cause}"
            )));
        }
    }
}
