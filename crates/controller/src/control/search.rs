//! Passes searches between nodes. Both ends stop when the client has gone.

use chronik_runtime::metrics::Rpc;
use chronik_state::ids::BrokerId;

use super::{Control, lifecycle};
use crate::cluster::events::Call;
use crate::messages::{SearchRequest, SearchResponse};

/// Serves the search of another node.
pub(super) async fn serve(control: &Control, Call { request, mut answer }: Call<SearchRequest, SearchResponse>) {
    tokio::select! {
        body = control.search.serve(request.origin.unwrap_or_default(), request.body) => {
            _ = answer.send(SearchResponse { body });
        }
        () = answer.closed() => {}
    }
}

/// Sends a search to node `to`. A failure drops the call.
pub(super) async fn ask(
    control: &Control,
    to: BrokerId,
    Call { request, mut answer }: Call<SearchRequest, SearchResponse>,
) {
    let Some(mut client) = control.links.borrow().client_for_searches(to) else { return };
    tokio::select! {
        response = lifecycle::asked(control, Rpc::Search, client.search(request)) => {
            if let Some(response) = response {
                _ = answer.send(response);
            }
        }
        () = answer.closed() => {}
    }
}
