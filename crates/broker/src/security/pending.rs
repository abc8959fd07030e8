//! Bounds the connections of a listener that have not authenticated yet. At the limit the oldest one ends, so that
//! connections that never finish cannot keep new clients out.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

const PENDING_MAX: usize = 2048;

#[derive(Default)]
pub(crate) struct PendingLogins(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    last_number: u64,
    logins: BTreeMap<u64, oneshot::Sender<()>>,
}

/// One unfinished login.
pub(crate) struct PendingLogin<'a> {
    all: &'a PendingLogins,
    number: u64,
    evicted: oneshot::Receiver<()>,
}

impl PendingLogins {
    /// Adds a login. `free` is the number of further connections that the limits allow. Unfinished logins get at most half
    /// of the connections that authenticated clients leave over.
    pub(crate) fn add(&self, free: usize) -> PendingLogin<'_> {
        let ((sender, evicted), mut queue) = (oneshot::channel(), self.0.lock());
        if queue.logins.len() > free || queue.logins.len() >= PENDING_MAX {
            queue.logins.pop_first();
        }
        queue.last_number += 1;
        let number = queue.last_number;
        queue.logins.insert(number, sender);
        PendingLogin { all: self, number, evicted }
    }
}

impl PendingLogin<'_> {
    /// Returns when newer logins need the place.
    pub(crate) async fn evicted(&mut self) {
        let _ = (&mut self.evicted).await;
    }
}

impl Drop for PendingLogin<'_> {
    fn drop(&mut self) {
        self.all.0.lock().logins.remove(&self.number);
    }
}
