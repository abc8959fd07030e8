//! Counts the work on one record, so that a search can stop within it.
//!
//! A step is about the comparison of one byte. The steps for a record can be the product of its size and that of the query.

/// The steps between two questions to the budget.
const CHECK_STEPS: usize = 64 << 10;

pub(crate) struct Meter<'a> {
    steps: usize,
    next_check: usize,
    has_stopped: bool,
    stops: &'a mut dyn FnMut(usize) -> bool,
}

impl<'a> Meter<'a> {
    /// `stops` gets the steps so far, and returns whether the work ends.
    pub(crate) fn new(stops: &'a mut dyn FnMut(usize) -> bool) -> Self {
        Self { steps: 0, next_check: CHECK_STEPS, has_stopped: false, stops }
    }

    /// Adds steps, and returns whether the work has to stop. After that, "no match" means nothing.
    #[inline]
    pub(crate) fn spend(&mut self, steps: usize) -> bool {
        self.steps += steps;
        if self.steps >= self.next_check {
            self.next_check = self.steps + CHECK_STEPS;
            self.has_stopped = self.has_stopped || (self.stops)(self.steps);
        }
        self.has_stopped
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.has_stopped
    }

    pub(crate) fn steps(&self) -> usize {
        self.steps
    }
}
