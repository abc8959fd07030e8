//! An HTTP client with one connection, and a server that gives one answer to every request.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;

use crate::session::TIMEOUT;

pub(crate) struct Client(BufReader<TcpStream>);

impl Client {
    pub(crate) fn connect(port: u16) -> Result<Client> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Client(BufReader::new(stream)))
    }

    /// Returns the body of the response, and fails unless its status is 200.
    pub(crate) fn get(&mut self, path: &str) -> Result<Vec<u8>> {
        self.exchange(&format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"))
    }

    pub(crate) fn post(&mut self, path: &str, document: &Json) -> Result<Json> {
        self.send("POST", path, document)
    }

    pub(crate) fn send(&mut self, method: &str, path: &str, document: &Json) -> Result<Json> {
        let body = document.to_string();
        let head = format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
        Ok(serde_json::from_slice(&self.exchange(&format!("{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}"))?)?)
    }

    fn exchange(&mut self, request: &str) -> Result<Vec<u8>> {
        self.0.get_mut().write_all(request.as_bytes())?;
        let head = read_head(&mut self.0).context("the server has closed the connection")?.to_ascii_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
        let mut body = vec![0; length.context("the response has no length")?.trim().parse()?];
        self.0.read_exact(&mut body)?;
        ensure!(head.starts_with("http/1.1 200"), "{request}\n{head}{}", String::from_utf8_lossy(&body));
        Ok(body)
    }
}

/// Answers the requests of so many connections with `body`, on a thread for each. Returns the port.
pub(crate) fn serve_static(body: &[u8], connections: usize) -> Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = listener.local_addr()?.port();
    let head = format!("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n", body.len());
    let response = [head.as_bytes(), body].concat();
    std::thread::spawn(move || {
        for stream in listener.incoming().take(connections).flatten() {
            let response = response.clone();
            std::thread::spawn(move || {
                let mut reader = BufReader::new(stream);
                while read_head(&mut reader).is_some() && reader.get_mut().write_all(&response).is_ok() {}
            });
        }
    });
    Ok(port)
}

/// Returns the lines up to an empty one; none at the end of the connection.
fn read_head(reader: &mut BufReader<TcpStream>) -> Option<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        reader.read_line(&mut head).ok().filter(|length| *length > 0)?;
    }
    Some(head)
}
