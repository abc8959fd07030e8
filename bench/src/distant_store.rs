//! As much of S3 as tiering and backups need, in memory and with a latency. It deletes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const MODIFIED: &str = "<LastModified>1970-01-01T00:00:00Z</LastModified>";

pub(crate) struct DistantStore {
    pub(crate) endpoint: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    objects: Mutex<BTreeMap<String, Arc<Vec<u8>>>>,
    latency_ms: AtomicU64,
    reads: AtomicU64,
    writes: AtomicU64,
}

impl DistantStore {
    /// Its threads end with the process.
    pub(crate) fn start(port: u16) -> io::Result<DistantStore> {
        let (listener, shared) = (TcpListener::bind(("127.0.0.1", port))?, Arc::new(Shared::default()));
        let store = DistantStore { endpoint: format!("http://127.0.0.1:{port}"), shared: Arc::clone(&shared) };
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || shared.serve(&stream));
            }
        });
        Ok(store)
    }

    pub(crate) fn set_latency(&self, latency: Duration) {
        self.shared.latency_ms.store(latency.as_millis() as u64, Relaxed);
    }

    /// Returns the number of PUTs so far.
    pub(crate) fn writes(&self) -> u64 {
        self.shared.writes.load(Relaxed)
    }

    /// Returns the number of GETs of indexes and chunks so far.
    pub(crate) fn reads(&self) -> u64 {
        self.shared.reads.load(Relaxed)
    }
}

impl Drop for DistantStore {
    fn drop(&mut self) {
        self.shared.objects.lock().expect("no holder panics").clear();
    }
}

impl Shared {
    fn serve(&self, stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut reader = BufReader::new(stream);
        loop {
            let lines = reader.by_ref().lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
            let head = lines.collect::<io::Result<Vec<String>>>()?;
            let Some((method, rest)) = head.first().and_then(|line| line.split_once(' ')) else { return Ok(()) };
            let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
            let mut body = vec![0; header("content-length: ").and_then(|text| text.parse().ok()).unwrap_or(0)];
            reader.read_exact(&mut body)?;
            std::thread::sleep(Duration::from_millis(self.latency_ms.load(Relaxed)));
            let key = rest.split(' ').next().unwrap_or_default();
            match method {
                "PUT" => respond(stream, self.write(key, body, header("if-none-match: ").is_some()), "", b"")?,
                "HEAD" => {
                    let exists = self.objects.lock().expect("no holder panics").contains_key(key);
                    respond(stream, if exists { "200 OK" } else { "404 Not Found" }, "", b"")?;
                }
                _ if key.contains("list-type=") => respond(stream, "200 OK", "", self.list(key).as_bytes())?,
                _ => self.read(stream, key, header("range: bytes="))?,
            }
        }
    }

    fn write(&self, key: &str, body: Vec<u8>, is_conditional: bool) -> &'static str {
        self.writes.fetch_add(1, Relaxed);
        let mut objects = self.objects.lock().expect("no holder panics");
        if is_conditional && objects.contains_key(key) {
            return "412 Precondition Failed";
        }
        objects.insert(key.to_owned(), Arc::new(body));
        "200 OK"
    }

    /// Lists everything in one page. The objects of tiering are left out, so that its collector has nothing to do.
    fn list(&self, target: &str) -> String {
        let (bucket, query) = target.split_once('?').unwrap_or_default();
        let prefix =
            query.split('&').find_map(|pair| pair.strip_prefix("prefix=")).unwrap_or_default().replace("%2F", "/");
        let (objects, start) = (self.objects.lock().expect("no holder panics"), format!("{bucket}/{prefix}"));
        let entries = objects.iter().filter(|_| prefix.starts_with("backups/")).filter_map(|(key, object)| {
            let (rest, bytes) = (key.strip_prefix(&start)?, object.len());
            Some(match rest.split_once('/').filter(|_| query.contains("delimiter=")) {
                Some((directory, _)) => {
                    format!("<CommonPrefixes><Prefix>{prefix}{directory}/</Prefix></CommonPrefixes>")
                }
                None => format!("<Contents><Key>{prefix}{rest}</Key><Size>{bytes}</Size>{MODIFIED}</Contents>"),
            })
        });
        format!("<ListBucketResult>{}</ListBucketResult>", String::from_iter(BTreeSet::from_iter(entries)))
    }

    fn read(&self, stream: &TcpStream, key: &str, range: Option<&str>) -> io::Result<()> {
        self.reads.fetch_add((!key.ends_with("/owner")).into(), Relaxed);
        let object = self.objects.lock().expect("no holder panics").get(key).cloned();
        let Some(object) = object else { return respond(stream, "404 Not Found", "", b"") };
        let bounds = range.and_then(|range| range.split_once('-'));
        match bounds.and_then(|(first, last)| first.parse::<usize>().ok().zip(last.parse::<usize>().ok())) {
            Some((first, last)) => {
                let last = last.min(object.len() - 1);
                let header = format!("content-range: bytes {first}-{last}/{}\r\n", object.len());
                respond(stream, "206 Partial Content", &header, &object[first..=last])
            }
            None => respond(stream, "200 OK", "", &object),
        }
    }
}

fn respond(mut stream: &TcpStream, status: &str, headers: &str, body: &[u8]) -> io::Result<()> {
    let head = format!("HTTP/1.1 {status}\r\netag: \"1\"\r\n{headers}content-length: {}\r\n\r\n", body.len());
    stream.write_all(head.as_bytes())?;
    stream.write_all(body)
}
