//! What is measured: figures by name, each a function that takes samples and says what they mean.
//!
//! A figure plugs in here: write `fn run(lab: &mut Lab) -> Result<Outcome>` in a file of `figures/`, and add a line to
//! [`crate::figures::ALL`]. The rest (tables, verdicts, JSON, charts) follows from the [`Outcome`].

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::lab::Lab;
use crate::peer::Peer;
use crate::sample::{Middle, Samples, middle};

/// Something that is measured in one go and can be run alone.
pub(crate) struct Figure {
    /// As on the command line and in the name of its JSON file.
    pub(crate) name: &'static str,
    /// One line: what is done, in which sizes.
    pub(crate) about: &'static str,
    pub(crate) run: fn(&mut Lab) -> Result<Outcome>,
}

/// What a figure found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) rows: Vec<Row>,
    pub(crate) claims: Vec<Claim>,
    /// What a reader must know to read it rightly; sentences.
    pub(crate) remarks: Vec<String>,
    /// The level of `chronik.version` that Chronik ran at; absent in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) chronik_version: Option<i16>,
    /// The parts that ended with an error. The other parts are stored, and then the benchmark fails.
    #[serde(skip)]
    pub(crate) failed_parts: Vec<String>,
}

/// One quantity, of several systems.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) what: String,
    pub(crate) unit: String,
    pub(crate) columns: Vec<Column>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Column {
    /// A peer's name, or that of something more primitive (a raw sync, an echo).
    pub(crate) system: String,
    pub(crate) samples: Samples,
}

/// A row of the table of targets: a figure, often a ratio, with the limit that it must keep (`must`) and the aim.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// Names the claim in `bench/notes.toml`; the figure's name and a word.
    pub(crate) name: String,
    pub(crate) what: String,
    /// `×` for ratios.
    pub(crate) unit: String,
    pub(crate) values: Vec<f64>,
    pub(crate) must: f64,
    pub(crate) aim: f64,
    pub(crate) better: Better,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Better {
    Less,
    More,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Verdict {
    AimMet,
    Met,
    Missed,
}

impl Outcome {
    /// Adds a row; systems without a sample are left out.
    pub(crate) fn row(&mut self, what: &str, unit: &str, columns: Vec<(&str, Samples)>) {
        let columns = columns
            .into_iter()
            .filter(|(_, samples)| !samples.values.is_empty())
            .map(|(system, samples)| Column { system: system.to_owned(), samples })
            .collect();
        self.rows.push(Row { what: what.to_owned(), unit: unit.to_owned(), columns });
    }

    /// Adds a claim, unless there is nothing to judge it by.
    pub(crate) fn claim(&mut self, claim: Claim) {
        if !claim.values.is_empty() {
            self.claims.push(claim);
        }
    }

    pub(crate) fn remark(&mut self, remark: impl Into<String>) {
        self.remarks.push(remark.into());
    }

    /// Prints the error of a part, and records that its samples are missing.
    pub(crate) fn note_failure(&mut self, part: &str, result: Result<()>) {
        if let Err(error) = result {
            eprintln!("bench: {part}: {error:#}");
            self.remark(format!("This part failed, and samples of it are missing: {part}."));
            self.failed_parts.push(part.to_owned());
        }
    }
}

impl Claim {
    /// A claim that something is at most so much.
    pub(crate) fn at_most(name: &str, what: &str, unit: &str, values: Vec<f64>, must: f64, aim: f64) -> Claim {
        let (name, what, unit) = (name.to_owned(), what.to_owned(), unit.to_owned());
        Claim { name, what, unit, values, must, aim, better: Better::Less }
    }

    /// A claim that something is at least so much.
    pub(crate) fn at_least(name: &str, what: &str, unit: &str, values: Vec<f64>, must: f64, aim: f64) -> Claim {
        Claim { better: Better::More, ..Claim::at_most(name, what, unit, values, must, aim) }
    }

    pub(crate) fn middle(&self) -> Middle {
        middle(&self.values)
    }

    /// By the median: an interval that reaches over a bound is for the reader to see.
    pub(crate) fn verdict(&self) -> Verdict {
        let median = self.middle().median;
        let holds = |bound: f64| match self.better {
            Better::Less => median <= bound,
            Better::More => median >= bound,
        };
        match (holds(self.aim), holds(self.must)) {
            (true, _) => Verdict::AimMet,
            (_, true) => Verdict::Met,
            _ => Verdict::Missed,
        }
    }
}

impl Verdict {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Verdict::AimMet => "aim met",
            Verdict::Met => "limit met, aim missed",
            Verdict::Missed => "limit missed",
        }
    }
}

/// Samples of several peers, taken in rounds: forwards, backwards, forwards, … so that nobody always runs first. The
/// first round is thrown away. `one` takes one run of one peer and gives as many quantities as `QUANTITIES`.
pub(crate) fn rounds<const QUANTITIES: usize>(
    lab: &mut Lab,
    peers: &[Peer],
    kept: usize,
    one: impl FnMut(&mut Lab, Peer, usize) -> Result<[f64; QUANTITIES]>,
) -> Result<Vec<[Samples; QUANTITIES]>> {
    alternate(lab, peers, 1, kept, one)
}

/// Takes rounds like [`rounds`] and keeps all of them, for runs that have their own warm-up. Absent peers are left out,
/// and `--small` takes one round.
pub(crate) fn turns<const QUANTITIES: usize>(
    lab: &mut Lab,
    peers: &[Peer],
    count: usize,
    one: impl FnMut(&mut Lab, Peer, usize) -> Result<[f64; QUANTITIES]>,
) -> Result<Measured<QUANTITIES>> {
    let (peers, kept) = (lab.present(peers), lab.rounds(count));
    Ok(Measured::new(&peers, alternate(lab, &peers, 0, kept, one)?))
}

/// Runs the rounds. NaN stands for a quantity that a peer does not have, and gives no sample.
fn alternate<const QUANTITIES: usize>(
    lab: &mut Lab,
    peers: &[Peer],
    discarded: usize,
    kept: usize,
    mut one: impl FnMut(&mut Lab, Peer, usize) -> Result<[f64; QUANTITIES]>,
) -> Result<Vec<[Samples; QUANTITIES]>> {
    let mut samples: Vec<[Samples; QUANTITIES]> =
        peers.iter().map(|_| std::array::from_fn(|_| Samples::default())).collect();
    for round in 0..discarded + kept {
        let mut order: Vec<usize> = (0..peers.len()).collect();
        if round % 2 == 1 {
            order.reverse();
        }
        for at in order {
            let quantities = one(lab, peers[at], round).context(peers[at].name())?;
            if round >= discarded {
                for (samples, value) in samples[at].iter_mut().zip(quantities).filter(|(_, value)| !value.is_nan()) {
                    samples.add(value);
                }
            }
        }
    }
    Ok(samples)
}

/// Samples by peer and quantity.
pub(crate) struct Measured<const QUANTITIES: usize>(BTreeMap<Peer, [Samples; QUANTITIES]>);

impl<const QUANTITIES: usize> Measured<QUANTITIES> {
    pub(crate) fn new(peers: &[Peer], samples: Vec<[Samples; QUANTITIES]>) -> Self {
        Measured(peers.iter().copied().zip(samples).collect())
    }

    /// Returns the samples of a peer; none for an absent peer.
    pub(crate) fn of(&self, peer: Peer, quantity: usize) -> Samples {
        self.0.get(&peer).map(|quantities| quantities[quantity].clone()).unwrap_or_default()
    }

    /// Divides the samples of `peer` by those of `other`, round by round.
    pub(crate) fn ratio(&self, quantity: usize, peer: Peer, other: Peer) -> Vec<f64> {
        self.of(peer, quantity).over(&self.of(other, quantity))
    }

    /// Returns the claim that Chronik needs no more of a quantity than Kafka, with half as the aim.
    pub(crate) fn half_of_kafka(&self, quantity: usize, name: &str, what: &str) -> Claim {
        // A difference of two noisy samples can be negative. Such a round counts against Chronik.
        let (ours, kafka) = (self.of(Peer::Ours, quantity).values, self.of(Peer::Kafka, quantity).values);
        let ratios = ours.iter().zip(kafka).map(|(ours, kafka)| ours / kafka.max(ours / 100.0)).collect();
        Claim::at_most(name, &format!("{what} relative to Kafka"), "×", ratios, 1.0, 0.5)
    }

    /// Subtracts the medians of `base` from the samples.
    pub(crate) fn minus(&self, base: &Self) -> Self {
        let mut differences = self.0.clone();
        for (peer, quantities) in &mut differences {
            for (quantity, samples) in quantities.iter_mut().enumerate() {
                let median = base.of(*peer, quantity).middle().median;
                samples.values.iter_mut().for_each(|value| *value -= median);
            }
        }
        Measured(differences)
    }

    /// Returns the columns for [`Outcome::row`].
    pub(crate) fn row(&self, quantity: usize) -> Vec<(&'static str, Samples)> {
        self.0.iter().map(|(peer, quantities)| (peer.name(), quantities[quantity].clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdicts_go_by_the_median() {
        let claim = |values: &[f64]| Claim::at_most("n", "w", "×", values.to_vec(), 1.6, 1.25).verdict();
        assert_eq!(claim(&[1.0, 1.2, 9.0]), Verdict::AimMet);
        assert_eq!(claim(&[1.5, 1.6, 1.7]), Verdict::Met);
        assert_eq!(claim(&[1.0, 1.7, 1.8]), Verdict::Missed);
        let share = |value| Claim::at_least("n", "w", "", vec![value], 0.75, 0.9).verdict();
        assert_eq!([share(0.95), share(0.8), share(0.7)], [Verdict::AimMet, Verdict::Met, Verdict::Missed]);
    }

    #[test]
    fn a_verdict_of_nothing_is_not_given() {
        let mut outcome = Outcome::default();
        outcome.claim(Claim::at_most("n", "w", "×", Vec::new(), 1.0, 1.0));
        assert!(outcome.claims.is_empty());
        assert_eq!(Claim::at_most("n", "w", "×", Vec::new(), 1.0, 1.0).verdict(), Verdict::Missed);
    }
}
