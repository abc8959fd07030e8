//! The object store of the figure: a directory, or MinIO on loopback if `CHRONIK_BENCH_MINIO` names its program.
//! `CHRONIK_BENCH_STORE` names a directory on another disk, so that the store's syncs do not delay those of the node.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::lab::Lab;
use crate::process::{Broker, free_port};

const PLACE: &str = "CHRONIK_BENCH_STORE";
const BUCKET: &str = "bench";
/// The directory beside the bucket to which the plain client writes.
const PLAIN: &str = "plain";
/// The size of the objects of an upload.
const PART_BYTES: usize = 4 << 20;
const KEY_ID: &str = "test-key-id";
const SECRET: &str = "test-secret-key";

pub(crate) struct Store {
    directory: PathBuf,
    minio: Option<Broker>,
    /// The table `[tier]` of a node's file.
    pub(crate) table: String,
}

impl Store {
    pub(super) fn start(lab: &mut Lab) -> Result<Store> {
        Store::start_in(lab, std::env::var_os(PLACE).as_deref().map(Path::new))
    }

    /// Starts a store below `parent`, or on the measured disk.
    pub(crate) fn start_in(lab: &mut Lab, parent: Option<&Path>) -> Result<Store> {
        let name = lab.topic_name("store");
        let own = |parent: &Path| parent.join(format!("chronik-{name}-{}", std::process::id()));
        let directory = std::path::absolute(parent.map_or_else(|| lab.scratch("store"), own))?;
        let home = lab.scratch("minio");
        fs::create_dir_all(directory.join(BUCKET))?;
        let Some(program) = std::env::var_os("CHRONIK_BENCH_MINIO") else {
            let table = format!("[tier]\nurl = \"file://{}/{BUCKET}\"\n", directory.display());
            return Ok(Store { directory, minio: None, table });
        };
        let (port, credentials) = (free_port()?, home.join("credentials"));
        fs::create_dir_all(&home)?;
        fs::write(
            &credentials,
            format!("[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n"),
        )?;
        let mut command = Command::new(program);
        command.args(["server", "--address", &format!("127.0.0.1:{port}")]).arg(&directory).env("HOME", &home);
        command.envs([
            ("MINIO_ROOT_USER", KEY_ID),
            ("MINIO_ROOT_PASSWORD", SECRET),
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
        ]);
        let minio = Broker::start(command, port, home)?;
        minio.wait()?;
        let table = format!(
            "[tier]\nurl = \"s3://{BUCKET}\"\nendpoint = \"http://127.0.0.1:{port}\"\ncredentials_file = {credentials:?}\n"
        );
        Ok(Store { directory, minio: Some(minio), table })
    }

    pub(super) fn description(&self) -> String {
        let place = std::env::var(PLACE).map_or("on the disk of the nodes".to_owned(), |path| format!("in `{path}`"));
        match self.minio {
            Some(_) => {
                format!("The store is MinIO on this machine, {place}. The plain client is curl with one connection.")
            }
            None => format!("The store is a directory {place}. The plain client reads its files one after the other."),
        }
    }

    /// Runs `work` while a thread writes and syncs files beside the bucket, as large as the parts of an upload.
    pub(super) fn while_writing<T>(&self, bytes_per_second: i64, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let (directory, stop) = (self.directory.join(PLAIN), AtomicBool::new(false));
        fs::create_dir_all(&directory)?;
        let write = || -> Result<()> {
            let (part, interval) = (vec![1; PART_BYTES], PART_BYTES as f64 / bytes_per_second as f64);
            let mut number = fs::read_dir(&directory)?.count();
            while !stop.load(Relaxed) {
                let began = Instant::now();
                let mut file = File::create_new(directory.join(number.to_string()))?;
                file.write_all(&part)?;
                file.sync_all()?;
                number += 1;
                std::thread::sleep(Duration::from_secs_f64(interval).saturating_sub(began.elapsed()));
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let writer = scope.spawn(write);
            let result = work();
            stop.store(true, Relaxed);
            writer.join().expect("the writer does not panic").and(result)
        })
    }

    /// Deletes the files of [`Store::while_writing`].
    pub(super) fn delete_written(&self) -> Result<()> {
        Ok(fs::remove_dir_all(self.directory.join(PLAIN))?)
    }

    /// Frees the space of all uploaded records. Their topics must be deleted.
    pub(crate) fn delete_parts(&self) {
        // The node may be deleting them too.
        for part in find(&self.directory.join(BUCKET), is_part).unwrap_or_default() {
            let _ = fs::remove_file(&part).or_else(|_| fs::remove_dir_all(&part));
        }
    }

    /// Drops the store's files from the page cache.
    pub(super) fn evict(&self) {
        crate::disk::evict(&self.directory.join(BUCKET));
    }

    /// Reads all parts in order, without a node. Returns their size.
    pub(super) fn read_all(&self) -> Result<u64> {
        let parts = find(&self.directory.join(BUCKET), is_part)?;
        let Some(minio) = &self.minio else {
            let mut buffer = vec![0; 8 << 20];
            return parts.iter().map(|path| Ok(File::open(path)?.read(&mut buffer)? as u64)).sum();
        };
        let mut curl = Command::new("curl");
        curl.args([
            "-sSf",
            "--fail-early",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-u",
            &format!("{KEY_ID}:{SECRET}"),
        ]);
        curl.args(["-w", "%{stderr}%{size_download}\n"]).stdout(Stdio::null());
        for path in &parts {
            curl.arg(format!("http://127.0.0.1:{}/{}", minio.port, path.strip_prefix(&self.directory)?.display()));
        }
        let output = curl.output()?;
        let sizes = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "curl failed: {sizes}");
        sizes.lines().map(|line| Ok(line.parse::<u64>()?)).sum()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.minio = None;
        let _ = fs::remove_dir_all(&self.directory);
    }
}

fn is_part(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "part")
}

fn find(directory: &Path, is_wanted: fn(&Path) -> bool) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        match entry?.path() {
            path if is_wanted(&path) => found.push(path),
            path if path.is_dir() => found.extend(find(&path, is_wanted)?),
            _ => {}
        }
    }
    found.sort();
    Ok(found)
}
