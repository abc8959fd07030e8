//! Limits the time for which a request keeps its thread. Work over many partitions yields between two of them, so that
//! the thread serves its other connections meanwhile.

use std::time::Duration;

use tokio::time::Instant;

/// A turn that takes longer ends at the next look at the clock.
const TURN: Duration = Duration::from_millis(1);
/// Steps between two looks at the clock, which costs as much as a small step.
const STEPS_PER_LOOK: usize = 8;
/// The most steps between two yields, however fast they are.
pub const STEPS_MAX: usize = 512;

/// The most partitions in one metadata change, where a request names more.
pub const PARTITIONS_PER_CHANGE_MAX: usize = 1000;

/// Makes a long request yield to the other tasks of its thread. A turn is the work between two yields. A request with
/// few steps never reads the clock.
#[derive(Default)]
pub struct Turns {
    steps: usize,
    began: Option<Instant>,
}

impl Turns {
    /// Counts a step, and yields if the turn is used up.
    pub async fn step(&mut self) {
        self.steps(1).await;
    }

    /// Counts `count` small steps, and yields if the turn is used up.
    pub async fn steps(&mut self, count: usize) {
        #[cfg(feature = "harness")]
        crate::harness::STEPS.set(crate::harness::STEPS.get() + count);
        let looks = self.steps / STEPS_PER_LOOK;
        self.steps += count;
        if self.steps / STEPS_PER_LOOK > looks && self.is_over() {
            self.end().await;
        }
    }

    /// Ends the turn: yields to the other tasks of the thread.
    pub async fn end(&mut self) {
        tokio::task::yield_now().await;
        *self = Turns::default();
    }

    fn is_over(&mut self) -> bool {
        let now = Instant::now();
        self.steps >= STEPS_MAX || now.duration_since(*self.began.get_or_insert(now)) >= TURN
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use super::*;

    #[test]
    fn other_tasks_run_between_the_steps_of_a_long_request() {
        const STEPS: usize = 10 * STEPS_MAX;
        let turns_of_others = crate::thread::event_loop().unwrap().block_on(async {
            let (count, ended) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(false)));
            let (counted, is_over) = (Rc::clone(&count), Rc::clone(&ended));
            let other = tokio::task::spawn_local(async move {
                while !is_over.get() {
                    counted.set(counted.get() + 1);
                    tokio::task::yield_now().await;
                }
            });
            let mut turns = Turns::default();
            for _ in 0..STEPS {
                turns.step().await;
            }
            ended.set(true);
            other.await.unwrap();
            count.get()
        });
        assert!(turns_of_others >= STEPS / STEPS_MAX, "{turns_of_others}");
    }
}
