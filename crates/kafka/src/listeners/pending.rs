//! Bounds the connections of a listener that have not authenticated yet. At the limit the oldest one of the host
//! with the most ends, so that connections that never finish cannot keep other clients out.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::Mutex;
use tokio::sync::oneshot;

const PENDING_MAX: usize = 2048;

/// The connections of a listener that have not authenticated yet.
#[derive(Default)]
pub struct PendingLogins(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    last_number: u64,
    count: usize,
    /// No host has an empty entry.
    by_host: BTreeMap<IpAddr, BTreeMap<u64, oneshot::Sender<()>>>,
}

impl Queue {
    /// Returns the oldest login of the hosts that have the most.
    fn next_to_end(&self) -> Option<(IpAddr, u64)> {
        let oldest =
            self.by_host.iter().filter_map(|(host, logins)| Some((logins.len(), *logins.keys().next()?, *host)));
        oldest.max_by_key(|(count, number, _)| (*count, Reverse(*number))).map(|(_, number, host)| (host, number))
    }

    fn remove(&mut self, host: IpAddr, number: u64) {
        let Some(logins) = self.by_host.get_mut(&host) else { return };
        self.count -= usize::from(logins.remove(&number).is_some());
        if logins.is_empty() {
            self.by_host.remove(&host);
        }
    }
}

/// One unfinished login.
pub(crate) struct PendingLogin<'a> {
    all: &'a PendingLogins,
    host: IpAddr,
    number: u64,
    evicted: oneshot::Receiver<()>,
}

impl PendingLogins {
    /// Adds a login. `free` is the number of further connections that the limits allow. Unfinished logins get at most half
    /// of the connections that authenticated clients leave over.
    pub(crate) fn add(&self, host: IpAddr, free: usize) -> PendingLogin<'_> {
        let ((sender, evicted), mut queue) = (oneshot::channel(), self.0.lock());
        if (queue.count > free || queue.count >= PENDING_MAX)
            && let Some((other, number)) = queue.next_to_end()
        {
            queue.remove(other, number);
        }
        queue.last_number += 1;
        let number = queue.last_number;
        queue.by_host.entry(host).or_default().insert(number, sender);
        queue.count += 1;
        PendingLogin { all: self, host, number, evicted }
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
        self.all.0.lock().remove(self.host, self.number);
    }
}

#[cfg(test)]
mod tests {
    use oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn the_unfinished_logins_of_one_host_do_not_end_those_of_another() {
        let all = PendingLogins::default();
        let is_open = |login: &mut PendingLogin<'_>| login.evicted.try_recv() == Err(TryRecvError::Empty);
        let mut client = all.add([10, 0, 0, 1].into(), 3);
        let mut flood: Vec<_> = (0..10).map(|_| all.add([10, 0, 0, 2].into(), 3)).collect();
        assert!(is_open(&mut client));
        let open: Vec<_> = (0..flood.len()).filter(|index| is_open(&mut flood[*index])).collect();
        assert_eq!(open, [7, 8, 9]);
        drop((client, flood));
        let queue = all.0.lock();
        assert_eq!((queue.count, queue.by_host.len()), (0, 0));
    }
}
