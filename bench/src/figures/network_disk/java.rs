//! Kafka's own producers, in one virtual machine that lasts for all rounds, so that its code stays compiled.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};

use anyhow::{Context, Result, ensure};

use crate::kafka;
use crate::topic::RECORD_BYTES;

pub(super) struct JavaProducers {
    process: Child,
    answers: BufReader<ChildStdout>,
    log: PathBuf,
    count: usize,
}

impl JavaProducers {
    pub(super) fn start(jars: &Path, directory: &Path, count: usize) -> Result<JavaProducers> {
        fs::create_dir_all(directory)?;
        let (source, log) = (directory.join("Producers.java"), directory.join("producers.log"));
        fs::write(&source, include_str!("Producers.java"))?;
        let mut command = kafka::client(jars, directory)?;
        command.arg(source).args([count, RECORD_BYTES].map(|number| number.to_string()));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(&log)?);
        let mut process = command.spawn().context("java does not start")?;
        let answers = BufReader::new(process.stdout.take().context("no pipe")?);
        Ok(JavaProducers { process, answers, log, count })
    }

    /// Replaces the producers by new ones for this topic.
    pub(super) fn connect(&mut self, port: u16, topic: &str) -> Result<()> {
        self.ask(&format!("connect 127.0.0.1:{port} {topic}"))
    }

    /// Sends about this many records in all and waits for their acknowledgements. Returns the bytes of keys and values.
    pub(super) fn produce(&mut self, records: usize) -> Result<u64> {
        let records = records.next_multiple_of(self.count);
        self.ask(&format!("produce {records}"))?;
        Ok((records * RECORD_BYTES) as u64)
    }

    fn ask(&mut self, command: &str) -> Result<()> {
        let (input, mut answer) = (self.process.stdin.as_mut().context("no pipe")?, String::new());
        let asked = writeln!(input, "{command}").and_then(|()| self.answers.read_line(&mut answer));
        ensure!(
            asked.is_ok() && answer == "done\n",
            "Java's producers failed: {answer}{}",
            fs::read_to_string(&self.log)?
        );
        Ok(())
    }
}

impl Drop for JavaProducers {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
