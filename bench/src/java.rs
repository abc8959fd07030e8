//! A Java program with Kafka's clients. It lasts for all rounds, so that its code stays compiled.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};

use anyhow::{Context, Result, anyhow};

use crate::kafka;

/// Reads a command from each line of its input, and answers with `done` and numbers, or with the text of an error.
pub(crate) struct JavaProgram {
    process: Child,
    answers: BufReader<ChildStdout>,
    log: PathBuf,
}

impl JavaProgram {
    pub(crate) fn start(jars: &Path, directory: &Path, source: &str, arguments: &[usize]) -> Result<JavaProgram> {
        fs::create_dir_all(directory)?;
        let (file, log) = (directory.join("Program.java"), directory.join("program.log"));
        fs::write(&file, source)?;
        let mut command = kafka::client(jars, directory)?;
        command.arg(file).args(arguments.iter().map(usize::to_string));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(&log)?);
        let mut process = command.spawn().context("java does not start")?;
        let answers = BufReader::new(process.stdout.take().context("no pipe")?);
        Ok(JavaProgram { process, answers, log })
    }

    pub(crate) fn ask<const NUMBERS: usize>(&mut self, command: &str) -> Result<[f64; NUMBERS]> {
        self.send(command)?;
        self.answer()
    }

    pub(crate) fn send(&mut self, command: &str) -> Result<()> {
        writeln!(self.process.stdin.as_mut().context("no pipe")?, "{command}").map_err(|_| self.failure("it has ended"))
    }

    pub(crate) fn answer<const NUMBERS: usize>(&mut self) -> Result<[f64; NUMBERS]> {
        let mut answer = String::new();
        self.answers.read_line(&mut answer)?;
        let words = answer.strip_prefix("done").ok_or_else(|| self.failure(&answer))?;
        let numbers = words.split_whitespace().map(str::parse).collect::<Result<Vec<f64>, _>>()?;
        numbers.try_into().map_err(|_| self.failure(&answer))
    }

    fn failure(&self, answer: &str) -> anyhow::Error {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        let end = lines[lines.len().saturating_sub(20)..].join("\n");
        anyhow!("the Java program failed: {}\n{end}", answer.trim())
    }
}

impl Drop for JavaProgram {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
