//! VictoriaLogs with its default settings, as the log store to compare with.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;

use super::records::Records;
use crate::lab::Lab;
use crate::process::{Broker, free_port};
use crate::session::wait_until;

const REQUEST_BYTES: usize = 4 << 20;

pub(super) struct VictoriaLogs {
    pub(super) process: Broker,
}

impl VictoriaLogs {
    pub(super) fn start(lab: &mut Lab, program: &Path) -> Result<VictoriaLogs> {
        let (directory, port) = (lab.node_directory()?, free_port()?);
        let mut command = Command::new(program);
        command
            .arg(format!("-httpListenAddr=127.0.0.1:{port}"))
            .args(["-storageDataPath=data", "-search.maxQueryDuration=10m"]);
        let process = Broker::start(command, port, directory)?;
        process.wait()?;
        Ok(VictoriaLogs { process })
    }

    /// Ingests the values, with the topic as their stream, and waits until `total` records can be found.
    pub(super) fn fill(&self, records: &Records, total: usize) -> Result<()> {
        let topic = records.topic();
        let path = format!(
            "/insert/jsonline?_time_field=time&_msg_field=message&_stream_fields=topic&extra_fields=topic%3D{topic}"
        );
        let mut lines = String::new();
        for (number, record) in records.iter().enumerate() {
            lines.extend([&record.value, "\n"]);
            if lines.len() >= REQUEST_BYTES || number + 1 == records.count {
                self.post(&path, "application/stream+json", &std::mem::take(&mut lines))?;
            }
        }
        wait_until("VictoriaLogs to have all records", || Ok(self.count("*")? == total as u64))
    }

    /// Returns the number of the newest hits, up to `limit`.
    pub(super) fn newest(&self, query: &str, limit: usize) -> Result<u64> {
        Ok(self.query(query, &format!("&limit={limit}"))?.lines().count() as u64)
    }

    pub(super) fn count(&self, query: &str) -> Result<u64> {
        let row: Json = serde_json::from_str(&self.query(&format!("{query} | stats count() as hits"), "")?)?;
        Ok(row["hits"].as_str().context("the answer has no count")?.parse()?)
    }

    fn query(&self, query: &str, more: &str) -> Result<String> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        self.post("/select/logsql/query", "application/x-www-form-urlencoded", &format!("query={encoded}{more}"))
    }

    /// With HTTP/1.0, the response is not divided into chunks, and ends with the connection.
    fn post(&self, path: &str, content_type: &str, body: &str) -> Result<String> {
        let (mut stream, mut response) = (TcpStream::connect(self.process.address())?, String::new());
        stream.set_nodelay(true)?;
        let head =
            format!("POST {path} HTTP/1.0\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all((head + body).as_bytes())?;
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").context("VictoriaLogs has closed the connection")?;
        ensure!(head.starts_with("HTTP/1.0 200"), "{path}\n{response}");
        Ok(body.to_owned())
    }
}
