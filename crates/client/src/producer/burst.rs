//! Several Produce requests to one leader in a row, then their answers.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_wire::messages::{
    ApiVersionsRequest, ProduceRequest, ProduceResponse, produce_request, produce_response::PartitionProduceResponse,
};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};

use super::Acks;
use crate::leaders::Line;
use crate::{ClusterError, InFlight, NodeClient, Settings};

/// From version 13 on topics are named by their ids.
const PRODUCE: Versions = Versions::new(3, 12);

/// Batches for one leader, in the order in which each partition gets them.
#[derive(Debug)]
pub(super) struct Burst {
    pub(super) line: Line,
    pub(super) batches: BTreeMap<i32, Vec<Bytes>>,
    pub(super) acks: Acks,
}

/// The answers for each partition, up to the first failure.
#[derive(Debug)]
pub(super) struct Done {
    pub(super) leader: i32,
    /// None after a connection failed.
    pub(super) node: Option<NodeClient>,
    pub(super) answers: BTreeMap<i32, Vec<Answer>>,
    /// The longest time for which a failed batch can have waited for its answer.
    pub(super) waited: Duration,
}

/// The offset of the first record, where the broker tells it.
type Answer = Result<Option<i64>, Failure>;

#[derive(Clone, Debug)]
pub(super) enum Failure {
    /// The same batch may succeed later, or at another broker.
    Retry(ClusterError),
    Final {
        code: i16,
        message: Option<String>,
    },
}

impl Burst {
    pub(super) async fn send(mut self, settings: Settings, topic: String) -> Done {
        let began = Instant::now();
        let mut answers = self.batches.keys().map(|partition| (*partition, Vec::new())).collect();
        let node = match self.exchange(&settings, &topic, &mut answers).await {
            Ok(node) => Some(node),
            Err(error) => {
                let unanswered = answers.iter_mut().filter(|(partition, answers)| {
                    answers.len() < self.batches[partition].len() && answers.last().is_none_or(Result::is_ok)
                });
                for (_, answers) in unanswered {
                    answers.push(Err(Failure::Retry(error.clone())));
                }
                None
            }
        };
        Done { leader: self.line.broker.id, node, answers, waited: began.elapsed().min(settings.request_timeout) }
    }

    /// Returns the connection if it is still good.
    async fn exchange(
        &mut self,
        settings: &Settings,
        topic: &str,
        answers: &mut BTreeMap<i32, Vec<Answer>>,
    ) -> Result<NodeClient, ClusterError> {
        let mut node = self.line.node(settings).await?;
        let timeout_ms = settings.request_timeout.as_millis() as i32 / 4 * 3;
        let mut in_flight = Vec::new();
        for round in 0.. {
            let batches =
                self.batches.iter().filter_map(|(partition, batches)| Some((*partition, batches.get(round)?)));
            let Some(request) = request(topic, self.acks, timeout_ms, batches) else { break };
            in_flight.push(node.send(&request, PRODUCE).await?);
        }
        match self.acks {
            Acks::None => self.assume(&mut node, answers).await?,
            Acks::Leader | Acks::All => receive(&mut node, in_flight, answers).await?,
        }
        Ok(node)
    }

    /// Without acknowledgements: a question behind the batches is answered once the broker has read them.
    async fn assume(
        &self,
        node: &mut NodeClient,
        answers: &mut BTreeMap<i32, Vec<Answer>>,
    ) -> Result<(), ClusterError> {
        let question = message!(ApiVersionsRequest {});
        node.ask(&question, Versions::new(0, 2)).await?;
        for (partition, answers) in answers {
            answers.resize(self.batches[partition].len(), Ok(None));
        }
        Ok(())
    }
}

/// None if there is no batch.
fn request<'a>(
    topic: &str,
    acks: Acks,
    timeout_ms: i32,
    batches: impl Iterator<Item = (i32, &'a Bytes)>,
) -> Option<ProduceRequest> {
    let partition_data: Vec<_> = batches
        .map(|(index, batch)| message!(produce_request::PartitionProduceData { index, records: Some(batch.clone()) }))
        .collect();
    let topic = message!(produce_request::TopicProduceData { name: topic.into(), partition_data });
    (!topic.partition_data.is_empty())
        .then(|| message!(ProduceRequest { acks: acks as i16, timeout_ms, topic_data: vec![topic] }))
}

async fn receive(
    node: &mut NodeClient,
    in_flight: Vec<InFlight<ProduceRequest>>,
    answers: &mut BTreeMap<i32, Vec<Answer>>,
) -> Result<(), ClusterError> {
    for in_flight in in_flight {
        let response: ProduceResponse = node.receive(in_flight).await?;
        for partition in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
            let Some(answers) = answers.get_mut(&partition.index) else { continue };
            // Batches behind a failed one failed for the same reason, or are sent again with it.
            if answers.last().is_none_or(Result::is_ok) {
                answers.push(answer(partition, node.address()));
            }
        }
    }
    Ok(())
}

fn answer(partition: &PartitionProduceResponse, address: &str) -> Answer {
    let code = partition.error_code;
    let message = partition.error_message.as_ref().map(|message| message.to_string());
    let message = message.or_else(|| {
        let of_record = partition.record_errors.first()?.batch_index_error_message.as_ref()?;
        Some(of_record.to_string())
    });
    match ErrorCode::from_code(code) {
        // A duplicate was stored when it came for the first time.
        Some(ErrorCode::None | ErrorCode::DuplicateSequenceNumber) => {
            Ok(Some(partition.base_offset).filter(|offset| *offset >= 0))
        }
        Some(error) if error.is_retriable() => Err(Failure::Retry(ClusterError::Refused {
            api: ApiKey::Produce,
            address: address.to_owned(),
            code,
            message,
        })),
        _ => Err(Failure::Final { code, message }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(error_code: i16, base_offset: i64) -> Answer {
        answer(&message!(PartitionProduceResponse { error_code, base_offset }), "b:9092")
    }

    #[test]
    fn error_codes_decide_whether_a_batch_is_sent_again() {
        assert!(matches!(answered(0, 17), Ok(Some(17))));
        assert!(matches!(answered(ErrorCode::DuplicateSequenceNumber.code(), -1), Ok(None)));
        for error in [ErrorCode::NotLeaderOrFollower, ErrorCode::NotEnoughReplicas, ErrorCode::RequestTimedOut] {
            assert!(matches!(answered(error.code(), -1), Err(Failure::Retry(_))), "{error:?}");
        }
        for error in
            [ErrorCode::MessageTooLarge, ErrorCode::OutOfOrderSequenceNumber, ErrorCode::TopicAuthorizationFailed]
        {
            assert!(matches!(answered(error.code(), -1), Err(Failure::Final { .. })), "{error:?}");
        }
    }
}
