//! Tells whether a leader needs ticks, so that an idle partition costs no time.

use super::{Leader, Replica};
use crate::rule::{Rule, upheld};

impl Leader {
    /// Returns whether time alone changes nothing. The caller may then leave out [`Leader::on_tick`] until the next event.
    pub fn is_settled(&self) -> bool {
        self.pending.is_none()
            && self.high_watermark.min(self.own.durable) >= self.log_end_offset
            && self.followers.iter().all(|replica| self.is_follower_settled(replica))
            && !self.may_change_voters()
    }

    fn is_follower_settled(&self, replica: &Replica) -> bool {
        if !replica.in_sync {
            // An absent follower returns with a question, which is an event.
            return replica.session.is_none() || !upheld(Rule::JoiningFollowersNeedTicks);
        }
        let has_all = self.position(replica).is_some_and(|position| position >= self.log_end_offset);
        has_all && replica.lagging_ticks == 0 && !self.owes_echo(replica.broker_id)
            || !upheld(Rule::LaggingFollowersNeedTicks)
    }
}
