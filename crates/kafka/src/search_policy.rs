//! Applies the ACLs and the fetch quotas to searches, which read records without a Fetch request.

use std::sync::Arc;
use std::time::Duration;

use chronik_controller::messages::Origin;

use crate::authorizer::{Authorizer, Operation, Resource};
use crate::dispatch::origin::connection_of;
use crate::quota::QuotaManager;

/// The client id under which a search counts towards quotas.
const CLIENT_ID: &str = "chronik-search";

/// Decides which topics a client may search, and how much of them.
pub struct SearchPolicy {
    /// Has the ACLs.
    pub authorizer: Arc<Authorizer>,
    /// Has the fetch quotas.
    pub quotas: Arc<QuotaManager>,
}

impl SearchPolicy {
    /// Returns a function that tells whether the client may read a topic. It logs and counts no denial.
    pub fn rights(&self, origin: &Origin) -> impl Fn(&str) -> bool + use<'_> {
        let connection = connection_of(origin);
        move |topic| self.authorizer.access(&connection).allows(Operation::Read, Resource::Topic(topic))
    }

    /// The same for the schemas of a topic, which a producer may read too.
    pub fn schema_rights(&self, origin: &Origin) -> impl Fn(&str) -> bool + Send + Sync + use<> {
        let (authorizer, origin) = (Arc::clone(&self.authorizer), origin.clone());
        move |topic| {
            let connection = connection_of(&origin);
            let allows = |operation| authorizer.access(&connection).allows(operation, Resource::Topic(topic));
            allows(Operation::Read) || allows(Operation::Write)
        }
    }

    /// Returns the most bytes that the client's next search may read.
    ///
    /// # Errors
    /// The client has exceeded its fetch quota, and has to wait for this time.
    pub fn allowance(&self, origin: &Origin) -> Result<u64, Duration> {
        let connection = connection_of(origin);
        match self.quotas.charge_read(&connection, CLIENT_ID, 0) {
            0 => Ok(self.quotas.read_allowance(&connection, CLIENT_ID).map_or(u64::MAX, |bytes| bytes as u64)),
            throttle_ms => Err(Duration::from_millis(throttle_ms.into())),
        }
    }

    /// Charges the bytes that a search has read to the client's fetch quota.
    pub fn charge(&self, origin: &Origin, bytes: u64) {
        self.quotas.charge_read(&connection_of(origin), CLIENT_ID, bytes);
    }
}
