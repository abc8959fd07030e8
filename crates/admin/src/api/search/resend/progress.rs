//! Keeps the client of a long request informed, or ends the request while its response can still arrive.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::api::Problem;
use crate::api::response::Events;

/// The node closes a connection whose handler is silent for 300 s.
const SILENCE_MAX: Duration = Duration::from_secs(240);

pub(super) enum Progress {
    Streamed(Events),
    Silent { deadline: Instant },
}

impl Progress {
    pub(super) fn silent() -> Progress {
        Progress::Silent { deadline: Instant::now() + SILENCE_MAX }
    }

    pub(super) async fn report(&self, state: Value) -> Result<(), Problem> {
        match self {
            Progress::Streamed(events) => events.send("progress", &state).await,
            Progress::Silent { .. } => Ok(()),
        }
    }

    pub(super) fn check_time(&self) -> Result<(), Problem> {
        match self {
            Progress::Silent { deadline } if Instant::now() >= *deadline => {
                let detail = format!("the request takes more than {} s", SILENCE_MAX.as_secs());
                Err(Problem::unavailable(detail).fix("set `stream`, which has no time limit"))
            }
            _ => Ok(()),
        }
    }
}
