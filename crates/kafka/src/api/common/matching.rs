//! Limits the threads and the time that patterns in admin and telemetry requests can take.

use std::time::{Duration, Instant};

use chronik_runtime::blocking::on_another_thread;
use tokio::sync::Semaphore;

/// For all matches of one request, including the wait for the thread.
const TIME_MAX: Duration = Duration::from_secs(10);

/// Runs `work` on the pool that also checks large batches, and uses at most one of its threads. `work` gets a deadline to check
/// between two matches.
pub(crate) async fn on_pattern_thread<T: Send + 'static>(work: impl FnOnce(Instant) -> T + Send + 'static) -> T {
    static THREAD: Semaphore = Semaphore::const_new(1);
    let deadline = Instant::now() + TIME_MAX;
    let permit = THREAD.acquire().await;
    on_another_thread(move || {
        let _held = permit;
        work(deadline)
    })
    .await
}

#[cfg(test)]
mod tests {
    use chronik_coordinator::pattern::Pattern;

    #[test]
    fn long_names_allow_only_small_patterns() {
        assert!(Pattern::compile_for("((.*){100}){100}", 249).is_ok());
        assert!(Pattern::compile_for("((.*){100}){100}", 32_767).is_err());
        assert!(Pattern::compile_for(r"(billing|orders)-\d+-.*", 32_767).is_ok());
    }
}
