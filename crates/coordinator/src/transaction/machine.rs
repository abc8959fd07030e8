//! Stores the decisions of the transaction machine, replays them, and starts the writing of markers.

use std::collections::HashMap;
use std::sync::Arc;

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_log::batch::BatchView;
use chronik_log::records::{self, BatchBuilder};
use chronik_replica::partition::append::ProduceError;
use chronik_runtime::clock::now_ms;
use chronik_runtime::settings::Settings;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::TimestampMs;
use chronik_state::metadata::Image;
use chronik_state::transaction::{
    Append, Effects, Markers, Reply, Transaction, TransactionConfig, TransactionError, TransactionState, Transactions,
};
use tokio::sync::watch;

use super::hold::{Holds, Passage};
use super::{codec, markers};
use crate::internal_topic::{InternalTopic, TRANSACTIONS};
use crate::runtime::{LoadError, Machine, Output};

/// The handles of the transaction machines.
pub struct TransactionContext {
    pub(super) settings: Arc<Settings>,
    pub(super) metadata: Arc<Metadata>,
    pub(super) client: Arc<ClusterClient>,
    pub(super) holds: Arc<Holds>,
}

/// The transactions of one partition of `__transaction_state`.
pub struct TransactionMachine {
    pub transactions: Transactions,
    /// The ids whose markers are being written. Dropping a sender wakes the requests that wait for them.
    completing: HashMap<String, watch::Sender<()>>,
    /// The next effects are those of the load, whose markers an earlier coordinator has decided.
    is_loading: bool,
}

impl TransactionMachine {
    pub(super) fn completion(&self, transactional_id: &str) -> Option<watch::Receiver<()>> {
        self.completing.get(transactional_id).map(watch::Sender::subscribe)
    }

    pub(super) fn on_markers_committed(&mut self, markers: &Markers, now: TimestampMs) -> Effects {
        self.completing.remove(&markers.transactional_id);
        self.transactions.on_markers_committed(markers, now)
    }
}

impl Machine for TransactionMachine {
    const TOPIC: InternalTopic = TRANSACTIONS;
    type Effects = Effects;
    type Reply = Reply;
    type Context = TransactionContext;

    fn create(context: &TransactionContext) -> Self {
        let config = TransactionConfig {
            timeout_ms_max: context.settings.transaction_timeout_ms_max,
            id_expiration_ms: context.settings.transactional_id_expiration_ms,
            expiration_check_interval_ms: context.settings.transaction_expiration_check_interval.as_millis() as i64,
        };
        TransactionMachine { transactions: Transactions::new(config), completing: HashMap::new(), is_loading: true }
    }

    fn replay_batch(&mut self, batch: &BatchView<'_>, _: &Image) -> Result<(), LoadError> {
        for record in records::read(batch).filter(|_| !batch.is_control()) {
            let record = record.map_err(|error| LoadError::content(batch.base_offset(), error))?;
            let (id, value) =
                codec::decode(record.key, record.value).map_err(|error| LoadError::content(record.offset, error))?;
            // The clock of the runtime falls behind the wall clock while the machine sleeps.
            let value = value.map(|value| Transaction { update_ms: value.update_ms.max(record.timestamp), ..value });
            self.transactions.replay(&id, value);
        }
        Ok(())
    }

    fn loaded(&mut self, now: TimestampMs) -> Effects {
        self.transactions.on_loaded(now)
    }

    fn deadline(&self) -> Option<TimestampMs> {
        self.transactions.next_deadline()
    }

    fn deadline_passed(&mut self, now: TimestampMs) -> Effects {
        let effects = self.transactions.on_deadline(now);
        if let Some(Append { transactional_id, value: Some(value), .. }) = &effects.append
            && value.state == TransactionState::PrepareAbort
        {
            tracing::info!(
                transactional_id,
                timeout_ms = value.timeout_ms,
                "aborting a transaction that has timed out"
            );
        }
        effects
    }

    fn carry_out(&mut self, mut effects: Effects, output: &mut Output<'_, Self>) {
        if let Some(decision) = effects.append.take() {
            let outcome = append(output, &decision);
            effects = self.transactions.on_appended(decision, outcome, output.now);
        }
        output.reply(effects.reply);
        let is_inherited = std::mem::take(&mut self.is_loading);
        for markers in effects.markers {
            let (sender, completion) = watch::channel(());
            self.completing.insert(markers.transactional_id.clone(), sender);
            let passage = markers.commit.then(|| Passage::begin(&output.shard.context().holds, is_inherited));
            spawn_local(markers::complete(
                output.thread.clone(),
                Arc::clone(output.shard),
                markers,
                passage,
                completion,
            ));
        }
    }
}

fn append(output: &mut Output<'_, TransactionMachine>, append: &Append) -> Result<(), TransactionError> {
    let mut batch = BatchBuilder::new();
    batch.record(
        now_ms(),
        Some(&codec::key(&append.transactional_id)),
        append.value.as_ref().map(codec::value).as_deref(),
        &[],
    );
    // Open transactions can end while the disk is full.
    let privileged = append.value.as_ref().is_none_or(|value| value.state.commits().is_some());
    match output.append(batch.build().as_valid(), privileged) {
        Ok(_) => Ok(()),
        Err(ProduceError::NotLeader) => Err(TransactionError::NotCoordinator),
        Err(error) => {
            tracing::warn!(partition = %output.shard.partition.id, "the state of a transaction could not be written: {error}");
            Err(TransactionError::CoordinatorNotAvailable)
        }
    }
}
