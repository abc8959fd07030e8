//! Applies this node's demand for a login to the HTTP callers of other nodes. Those nodes do not know its configuration.

use std::rc::Rc;

use bytes::Bytes;
use chronik_controller::handlers::{RequestHandler, SearchHandler};
use chronik_controller::messages::Origin;
use chronik_runtime::config::Config;
use chronik_state::access::Principal;
use futures_util::future::LocalBoxFuture;

/// Passes requests to `handler`, except those of anonymous callers if this node's own API would refuse them.
pub(crate) struct LoginCheck<H> {
    handler: H,
    requires_login: bool,
}

impl<H> LoginCheck<H> {
    pub(crate) fn new(config: &Config, handler: H) -> Self {
        LoginCheck { handler, requires_login: config.api_authenticates() }
    }

    fn refuses(&self, origin: &Origin) -> bool {
        let is_anonymous = origin.user.as_deref().is_none_or(|user| user == Principal::anonymous().name());
        self.requires_login && !origin.is_node && is_anonymous
    }
}

impl<H: RequestHandler> RequestHandler for LoginCheck<Rc<H>> {
    fn serve(self: Rc<Self>, origin: Origin, frame: Bytes) -> LocalBoxFuture<'static, Option<Bytes>> {
        if self.refuses(&origin) { Box::pin(async { None }) } else { Rc::clone(&self.handler).serve(origin, frame) }
    }
}

impl<H: SearchHandler> SearchHandler for LoginCheck<H> {
    fn serve(&self, origin: Origin, body: Bytes) -> LocalBoxFuture<'_, Option<Bytes>> {
        if self.refuses(&origin) { Box::pin(async { None }) } else { self.handler.serve(origin, body) }
    }
}
