//! The figures that the comparison takes, and their rows that it publishes. The choice does not depend on the results.

use crate::peer::Peer;

/// A table of docs/performance.md.
pub(super) struct Section {
    pub(super) title: &'static str,
    /// Describes the load.
    pub(super) text: &'static str,
    pub(super) steps: &'static [Step],
}

pub(super) struct Step {
    pub(super) figure: &'static str,
    /// The only part of the figure that runs, as for `--only`.
    pub(super) part: Option<&'static str>,
    pub(super) rounds: usize,
    pub(super) lines: &'static [Line],
}

pub(super) struct Line {
    /// The text of the row in the figure's outcome.
    pub(super) row: &'static str,
    pub(super) label: &'static str,
    pub(super) peers: &'static [Peer],
    /// The label in the README, if the line stands there too.
    pub(super) headline: Option<&'static str>,
}

pub(super) fn steps() -> impl Iterator<Item = &'static Step> {
    SECTIONS.iter().flat_map(|section| section.steps)
}

pub(super) const DEFAULTS: &[Peer] = &[Peer::Ours, Peer::Kafka];
pub(super) const WITH_FLUSHED: &[Peer] = &[Peer::Ours, Peer::Kafka, Peer::KafkaFlushed];

const DELIVERY_P50: Line = line("steady: producer to consumer, p50", "steady: producer to consumer, p50").flushed();
const DELIVERY_P99: Line = line("steady: producer to consumer, p99", "steady: producer to consumer, p99").flushed();
const ACKNOWLEDGEMENT: Line = line("steady: acknowledgement, p99", "steady: acknowledgement, p99").flushed();
const STEADY_CPU: Line = line("steady: processor time", "steady: processor time").flushed();
const THROUGHPUT: Line = line("full speed: throughput", "full speed: produced and consumed").flushed();
const CPU: Line = line("full speed: processor time", "full speed: processor time").flushed();
const MEMORY: Line = line("full speed: resident memory", "full speed: resident memory").flushed();

pub(super) const SECTIONS: &[Section] = &[
    Section {
        title: "Java clients on one node",
        text: "Two Java producers write records with distinct keys to 100 partitions, and a group of two consumers follows. The clients\n\
               have their default settings, so latencies include up to 5 ms of `linger.ms`. *Steady* is 5,000 records per second.",
        steps: &[step(
            "java-one-node",
            &[
                DELIVERY_P50,
                DELIVERY_P99.headline("Java clients, one node: p99 from producer to consumer at 5,000 records/s"),
                ACKNOWLEDGEMENT,
                STEADY_CPU,
                THROUGHPUT.headline("Java clients, one node: full speed"),
                CPU,
                MEMORY,
            ],
        )],
    },
    Section {
        title: "Java clients on three nodes",
        text: "The same load with three replicas and `min.insync.replicas=2`. Processor time and memory are sums of the three nodes.\n\
               If nodes and clients together need all cores, the latencies include the wait for a core.",
        steps: &[step(
            "java-three-nodes",
            &[
                DELIVERY_P50,
                DELIVERY_P99.headline("Java clients, three nodes: p99 from producer to consumer at 5,000 records/s"),
                ACKNOWLEDGEMENT,
                STEADY_CPU,
                THROUGHPUT.headline("Java clients, three nodes: full speed"),
                CPU,
                MEMORY,
                line("kill -9: longest wait for an acknowledgement", "`kill -9` of a node: longest wait of a producer")
                    .headline("Java clients, three nodes: longest wait of a producer after `kill -9` of a node"),
            ],
        )],
    },
    Section {
        title: "One partition",
        text: "Here and below, the client is the load generator of `chronik-server bench`, and there is one node.",
        steps: &[
            step(
                "produce-synced",
                &[
                    line("throughput", "one producer, batches of 100 KiB")
                        .flushed()
                        .headline("one producer with batches of 100 KiB"),
                    line("produce, 100 × 1 KiB batches: broker", "the same: processor time").flushed(),
                ],
            ),
            Step {
                rounds: 11,
                ..step(
                    "one-record",
                    &[line("one record at a time, p50", "a producer that waits for each record, p50")
                        .flushed()
                        .headline("median latency of a producer that waits for each record")],
                )
            },
            step("fetch", &[line("throughput", "one consumer of cached records, 8 MiB per fetch")]),
        ],
    },
    Section {
        title: "Network disk",
        text: "The disk is [a model](internals/benchmarks.md#network-disk) of a cloud volume: 125 MB/s, 3,000 operations per second, 1 ms.",
        steps: &[
            Step {
                part: Some("large"),
                ..step(
                    "network-disk",
                    &[line(
                        "900 KiB on 4 partitions: throughput",
                        "four producers, batches of 900 KiB, until all is on the disk",
                    )],
                )
            },
            Step {
                part: Some("reader"),
                ..step(
                    "neighbours",
                    &[
                        line("a cold reader: producer alone, p99", "a producer of 10 MB/s, p99"),
                        line("a cold reader: producer, p99", "the same while a consumer reads old records")
                            .headline("p99 of a producer on a network disk, while a consumer reads old records"),
                    ],
                )
            },
        ],
    },
    Section {
        title: "Idle node and start",
        text: "A start lasts until the first record is acknowledged.",
        steps: &[
            step(
                "idle",
                &[line("idle: resident memory", "resident memory of an idle node").headline("memory of an idle node")],
            ),
            step("start", &[line("start to first acknowledged record", "start with an empty directory")]),
            Step {
                part: Some("medium"),
                ..step(
                    "restart",
                    &[line("kill -9, 1 GB on disk in one partition", "start after `kill -9` with 1 to 2 GB on disk")
                        .headline("start after `kill -9` with 1 to 2 GB on disk")],
                )
            },
        ],
    },
];

const fn step(figure: &'static str, lines: &'static [Line]) -> Step {
    Step { figure, part: None, rounds: 3, lines }
}

const fn line(row: &'static str, label: &'static str) -> Line {
    Line { row, label, peers: DEFAULTS, headline: None }
}

impl Line {
    const fn flushed(self) -> Line {
        Line { peers: WITH_FLUSHED, ..self }
    }

    const fn headline(self, label: &'static str) -> Line {
        Line { headline: Some(label), ..self }
    }
}
