//! A node for tests that need thousands of them: one thread, any disk, no network. Its clock jumps to the next timer,
//! and its ids are the same in each run.

use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use chronik_kafka::api::table;
use chronik_kafka::net::processor::AcceptedConnection;
use chronik_log::disk::Disk;
use chronik_runtime::config::Config;
use chronik_runtime::harness;
use chronik_wire::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::node::Node;
use crate::prepare::Prepared;

/// Where everybody comes from, and goes to.
const ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 9092);
/// By the node's clock: longer than anything that is waited for on behalf of a client who has ended its side.
const PATIENCE: Duration = Duration::from_secs(3000);

/// Returns the APIs that a node serves.
pub fn served() -> Vec<ApiKey> {
    table::served_keys().collect()
}

/// Starts a node on `disk` for the `life`th time, sends each element of `connections` on a connection of its own, and
/// stops the node. Upkeep runs between connections. Returns the response bytes of each connection.
///
/// # Errors
/// The node did not come up, or had to stop: why.
pub fn converse(disk: Arc<dyn Disk>, life: u64, config: Config, connections: &[&[u8]]) -> Result<Vec<Vec<u8>>, String> {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build_local(LocalOptions::default());
    let conversation = runtime.map_err(|error| error.to_string())?.block_on(async {
        harness::begin_life(life);
        live(disk, config, connections).await
    });
    harness::end_life();
    conversation
}

async fn live(disk: Arc<dyn Disk>, config: Config, connections: &[&[u8]]) -> Result<Vec<Vec<u8>>, String> {
    let config = Config { listen: Vec::new(), reactors: 1, ..config };
    let (node, _, _) = Prepared::open(disk, config)
        .and_then(|prepared| Node::open(prepared, None))
        .map_err(|error| error.to_string())?;
    let (dealt, accepted) = mpsc::unbounded_channel();
    let running = tokio::task::spawn_local(node.serve_clients(0, accepted));
    let mut answers = Vec::new();
    for (index, requests) in connections.iter().enumerate() {
        if index > 0 {
            // A coordinator may still be loading, on a reader thread. The paused clock advances only when that has ended.
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            tidy_up(&node)?;
        }
        let answer = timeout(PATIENCE, talk(&node, &dealt, requests)).await;
        answers.push(answer.map_err(|_| "a connection whose client has ended its side does not end")?);
    }
    drop(dealt);
    running.await.map_err(|error| error.to_string())?;
    node.runtime.shutdown.stop();
    node.runtime.storage.close(chronik_runtime::clock::now_ms()).map_err(|error| error.to_string())?;
    match node.runtime.shutdown.failure() {
        Some(why) => Err(why.to_owned()),
        None => Ok(answers),
    }
}

/// One connection from its first byte to its last.
async fn talk(node: &Node, dealt: &UnboundedSender<AcceptedConnection>, requests: &[u8]) -> Vec<u8> {
    let (ours, theirs) = UnixStream::pair().expect("the system gives a pair of sockets");
    theirs.set_nonblocking(true).expect("sockets can be told not to block");
    ours.set_nonblocking(true).expect("sockets can be told not to block");
    // What the reactor does with a stream it does with any.
    let stream = TcpStream::from(OwnedFd::from(theirs));
    assert!(node.kafka.socket_server.try_add_connection(), "every connection before it has ended");
    let address = SocketAddr::from(ADDRESS);
    assert!(
        dealt
            .send(AcceptedConnection { stream, peer: address, local: address, listener: 0, permit: None, origin: None })
            .is_ok(),
        "the reactor runs"
    );
    let (mut reading, mut writing) = tokio::net::UnixStream::from_std(ours).expect("a runtime").into_split();
    let mut answers = Vec::new();
    let asking = async {
        // A server that closes the connection need not have read everything.
        let _ = writing.write_all(requests).await;
        let _ = writing.shutdown().await;
        yield_now().await;
    };
    // One that is closed with bytes unread ends in an error, behind the answers.
    let (_, _) = tokio::join!(asking, reading.read_to_end(&mut answers));
    answers
}

/// What upkeep does from time to time.
fn tidy_up(node: &Node) -> Result<(), String> {
    let now_ms = chronik_runtime::clock::now_ms();
    node.replica.log_maintenance[0].apply_retention(now_ms).map_err(|error| error.to_string())?;
    node.runtime.storage.upkeep(now_ms, true).map_err(|error| error.to_string())
}
