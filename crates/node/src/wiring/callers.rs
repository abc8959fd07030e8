//! Applies this node's demand for a login, and `http.search`, to the searches of other nodes. Those nodes do not know its configuration.

use bytes::Bytes;
use chronik_controller::handlers::SearchHandler;
use chronik_controller::messages::Origin;
use chronik_runtime::config::Config;
use futures_util::future::LocalBoxFuture;

/// Passes requests to `handler`, except those that this node's own API would refuse.
pub(crate) struct LoginCheck<H> {
    handler: H,
    requires_login: bool,
    refuses_all: bool,
}

impl<H> LoginCheck<H> {
    pub(crate) fn new(config: &Config, handler: H) -> Self {
        LoginCheck {
            handler,
            requires_login: config.api_authenticates(),
            refuses_all: config.security.http.refuses_search,
        }
    }

    fn refuses(&self, origin: &Origin) -> bool {
        self.refuses_all || (self.requires_login && origin.is_anonymous())
    }
}

impl<H: SearchHandler> SearchHandler for LoginCheck<H> {
    fn serve(&self, origin: Origin, body: Bytes) -> LocalBoxFuture<'_, Option<Bytes>> {
        if self.refuses(&origin) { Box::pin(async { None }) } else { self.handler.serve(origin, body) }
    }
}
