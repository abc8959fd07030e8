//! Spawns tasks without a copy of tokio's task code for each of them.
//!
//! tokio compiles that code four times for every type of future. Boxed futures with the same output have the same type,
//! at the price of one allocation per task and one indirect call per poll.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Runs `task` on the current thread, as [`tokio::task::spawn_local`] does.
pub(crate) fn spawn_local<T: 'static>(task: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(boxed(task))
}

/// Erases the type of `task`.
pub(crate) fn boxed<T>(task: impl Future<Output = T> + 'static) -> Pin<Box<dyn Future<Output = T>>> {
    Box::pin(task)
}
