//! A follower of a node that leads everything: it is found by its leader, says who it is, and copies what the leader knows of topics, settings and
//! brokers. Of which leader it may is decided in `crates/state/src/metadata/succession.rs`.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use chronik_controller::messages::Levels;
use chronik_metadata_raft::decision;
use chronik_runtime::config::SyncPolicy;
use chronik_security::nodes::{Incoming, NodeStream};
use chronik_state::metadata::succession::{NotFollowed, may_follow};
use prost::Message as _;
use tracing::{debug, info, warn};

use super::connect::HANDSHAKE_MAX;
use super::frame::Message;
use super::guide::{self, Copied, Greeted, Greeting, METADATA_BYTES_MAX, Parted, VERSION};
use super::thread::Hub;
use crate::cleaner::is_report;

/// Between two connections that brought nothing.
const PAUSE: Duration = Duration::from_millis(50);

/// Serves the connection of a leader to its end. `greeting` is the frame that it began with.
pub(super) async fn follow(hub: &Hub, mut stream: NodeStream, peer: SocketAddr, greeting: &[u8]) {
    let Err(ended) = serve(hub, &mut stream, peer, greeting).await;
    match ended {
        Parted::Refused(why) => warn!(%peer, "this node does not follow the leader that connected: {why}"),
        ended => debug!(%peer, "the connection to the leader ended: {ended}"),
    }
}

async fn serve(hub: &Hub, stream: &mut NodeStream, peer: SocketAddr, greeting: &[u8]) -> Result<Infallible, Parted> {
    let greeting = read(greeting)?;
    let checked = check(hub, &greeting);
    let replication = &hub.replication;
    let greeted = Greeted {
        version: VERSION,
        node_id: hub.config.node_id,
        directory_id: hub.directory_id.to_vec(),
        incarnation_id: replication.incarnation_id.to_vec(),
        syncs_first: hub.config.sync == SyncPolicy::Commit,
        refusal: checked.as_ref().err().map(ToString::to_string).unwrap_or_default(),
        levels: Some(Levels::of_node(&hub.config)),
        program: hub.config.program.clone(),
        sends_requests: true,
    };
    guide::say(stream, &greeted).await?;
    checked?;
    let leader = greeting.node_id;
    let connection = hub.greetings.get() + 1;
    hub.greetings.set(connection);
    if replication.guided_by.lock().replace((leader, peer.ip())).is_none_or(|(before, _)| before != leader) {
        info!(node = leader, "following node {leader}: this node is read-only");
    }
    loop {
        let frame = guide::hear(stream, METADATA_BYTES_MAX, hub.times.silence_max).await?;
        // What was long on its way must not bring back what was true before.
        if hub.guided.get().is_some_and(|(by, latest)| by == leader && latest > connection) {
            return Err(Parted::Earlier);
        }
        hub.guided.set(Some((leader, connection)));
        // Another one may have taken over since: this one is to hear of it, also if it has nothing new to tell.
        check(hub, &greeting)?;
        // Of two that were both let in, the one that is followed has the groups.
        *replication.guided_by.lock() = Some((leader, peer.ip()));
        replication.hear_leader();
        match guide::decode(&frame)? {
            Message::Heartbeat => guide::say_bytes(stream, &Message::Heartbeat).await?,
            Message::Guide(report) if is_report(report) => {
                hub.cleaner.receive_report(greeting.node_id, report);
                let own = hub.cleaner.encode_report(greeting.node_id).unwrap_or_default();
                guide::say_bytes(stream, &Message::Guide(&own)).await?;
            }
            Message::Guide(records) => {
                let copied = copy(hub, records).await;
                // The leader waits for the answer, however long the disk takes.
                replication.hear_leader();
                let refusal = copied.as_ref().err().map(ToString::to_string).unwrap_or_default();
                guide::say(stream, &Copied { refusal }).await?;
                copied?;
            }
            Message::Later(_) => {}
            _ => return Err(Parted::OutOfPlace),
        }
    }
}

fn read(frame: &[u8]) -> Result<Greeting, Parted> {
    match guide::decode(frame)? {
        Message::Guide(body) => Ok(Greeting::decode(body)?),
        _ => Err(Parted::OutOfPlace),
    }
}

/// Before the leader counts on this node: it would wait for one that does not follow.
fn check(hub: &Hub, greeting: &Greeting) -> Result<(), Parted> {
    let refuse = |why: &str| Err(Parted::Refused(why.to_owned()));
    if !hub.config.follows() {
        return refuse("it is a node of a cluster with automatic elections: correct the leader's list of followers");
    }
    if greeting.node_id == hub.config.node_id {
        return refuse(
            "it has the same node_id as its leader: remove node_id from its configuration, or set another one and start with an empty data directory",
        );
    }
    let leaders = greeting.succession()?;
    if leaders.last() == Some(&hub.directory_id) {
        return refuse("its data directory is a copy of its leader's: start it with an empty data directory");
    }
    if greeting.cluster_id != hub.cluster_id {
        let (own, leaders) = (hub.cluster_id.clone(), greeting.cluster_id.clone());
        return Err(NotFollowed::OtherCluster { own, leaders }.into());
    }
    Ok(may_follow(hub.directory_id, &hub.metadata.image(), &leaders, &greeting.starts()?)?)
}

async fn copy(hub: &Hub, records: &[u8]) -> Result<(), Parted> {
    let image = decision::image(records)
        .map_err(|error| Parted::Refused(format!("the leader's metadata cannot be decoded: {error}")))?;
    Ok(hub.metadata.copy_from_leader(&hub.appender, &image).await??)
}

impl From<NotFollowed> for Parted {
    fn from(error: NotFollowed) -> Self {
        Parted::Refused(error.to_string())
    }
}

/// Waits for the first leader that introduces itself, and answers of which cluster it is. It comes again once this node is up.
pub(super) async fn first_leader(mut listener: Incoming) -> io::Result<String> {
    loop {
        let heard = async {
            let mut stream = listener.accept().await?;
            read(&guide::hear(&mut stream, 0, HANDSHAKE_MAX).await?)
        };
        match heard.await {
            Ok(greeting) if !greeting.cluster_id.is_empty() => return Ok(greeting.cluster_id),
            Ok(_) | Err(Parted::OutOfPlace | Parted::Damaged(_)) => {
                info!("closed a connection that is not from a leader")
            }
            Err(error) => debug!("a connection ended before the leader introduced itself: {error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}
