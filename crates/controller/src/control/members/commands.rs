//! Serves the commands of operators on the metadata leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_runtime::blocking::on_another_thread;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::{Command, LogEnds, Refusal};
use chronik_state::metadata::record::Endpoint;
use chronik_state::metadata::{Controller, Decision, Image};
use chronik_wire::members::{Action, Address, Addresses, Cause, MemberCommand, MemberRefusal, MemberReport};
use tokio::sync::oneshot;
use tracing::info;

use super::report;
use super::sizes::{self, Answers};
use crate::cluster::Cluster;
use crate::cluster::events::{Call, Event};
use crate::control::Control;
use crate::endpoints::ENDPOINTS;
use crate::metadata::SubmitError;

/// The length of a DNS name.
const NAME_BYTES_MAX: usize = 253;
/// A refused directory asks again many times within this.
const REFUSAL_HOLDS: Duration = Duration::from_secs(5);
/// A command that follows a rebalance asks many times within this.
const CANCELLATION_HOLDS: Duration = Duration::from_secs(30);

/// Carries out a command from any thread. The request has been forwarded already, if there is a metadata leader.
pub(crate) async fn execute(cluster: Option<&Cluster>, request: MemberCommand) -> MemberReport {
    let Some(cluster) = cluster else {
        let refusal = Refusal::new(
            "this server is no member of a cluster that elects its leaders",
            "it was started without [[peers]]",
            "restart it with a configuration file that lists all nodes; it keeps its data (docs/operate/cluster.md)",
        );
        return refused(MemberRefusal {
            cause: Cause::NoCluster.into(),
            ..report::refusal(&Image::default(), refusal)
        });
    };
    let (answer, answered) = oneshot::channel();
    // A control thread that has ended drops the call.
    let _ = cluster.events.send(Event::MemberCommand(Call { request, answer }));
    answered.await.unwrap_or_else(|_| refused(unavailable(SubmitError::NodeStops)))
}

pub(in crate::control) async fn serve(control: &Control, request: MemberCommand) -> MemberReport {
    carry_out(control, &request).await.unwrap_or_else(refused)
}

async fn carry_out(control: &Control, request: &MemberCommand) -> Result<MemberReport, MemberRefusal> {
    let _one_at_a_time = control.members.serving.lock().await;
    if !control.cluster.leads() {
        return Err(unavailable(SubmitError::NotController));
    }
    let image = control.cluster.known();
    let explain = |refusal| report::refusal(&image, refusal);
    let command = parse(request).map_err(explain)?;
    let needs_sizes = command.is_some() || image.has_member_changes();
    let answers = Arc::new(if needs_sizes { sizes::ask(control, &image).await } else { Answers::default() });
    let (mut plan, mut has_changed) = (control.members.reconciler.borrow().remaining(&image), false);
    if let Some(command) = command {
        let controller = Controller::new(Default::default(), Image::clone(&image));
        let (checked, lately, sizes) = (command.clone(), heard(control, &image), Arc::clone(&answers));
        let preflight = on_another_thread(move || controller.preflight(&checked, &lately, &sizes.sizes()));
        plan = Some(preflight.await.map_err(explain)?);
        let ends = match answers.missing(&image) {
            _ if !request.accept_data_loss => LogEnds::new(),
            None => answers.leaderless_ends(&image),
            Some(id) => {
                return Err(unavailable(SubmitError::Busy(format!("node {id} has not reported the ends of its logs"))));
            }
        };
        let damaged = match command {
            Command::RemoveNode { force: true, .. } | Command::ReplaceNode { .. } | Command::CancelRebalance => {
                control.metadata.all_damaged_replicas().await.map_err(unavailable)?
            }
            _ => control.metadata.damaged_replicas(),
        };
        let last_copies = control.metadata.last_copies();
        let decide = |controller: &Controller| {
            let (lately, throttle) = (heard(control, controller.image()), request.throttle_bytes_per_second);
            let decided = controller.change_members_by_logs(&command, throttle, &lately, &ends, &damaged, &last_copies);
            has_changed = !decided.records.is_empty();
            Decision { records: if request.dry_run { Vec::new() } else { decided.records }, reply: decided.reply }
        };
        control.metadata.submit_planned(&control.reactor, decide).await.map_err(unavailable)?.map_err(explain)?;
        if !request.dry_run && (has_changed || command != Command::CancelRebalance) {
            let (members, cancels) = (&control.members, command == Command::CancelRebalance);
            members.cancelled_at.set(cancels.then(Instant::now));
            members.cancellations.set(members.cancellations.get() + u64::from(cancels));
        }
        if has_changed && !request.dry_run {
            info!(?command, "command of an operator committed");
        }
    }
    let (image, quorum) = (control.cluster.known(), control.cluster.quorum());
    let throttle = request.throttle_bytes_per_second.or(image.rebalance().throttle_bytes_per_second);
    // They name super users and secret files, which a principal that may only list the nodes must not learn.
    let shares_settings =
        matches!(request.action(), Action::AddNode | Action::ReplaceNode) || !control.live.checks_acls();
    let mut report = MemberReport {
        metadata_leader: control.node_config.node_id,
        has_changed,
        is_rebalance_cancelled: control.members.cancelled_at.get().is_some_and(|at| at.elapsed() < CANCELLATION_HOLDS),
        cancelled_rebalances: control.members.cancellations.get(),
        throttle_bytes_per_second: throttle.unwrap_or(control.config.move_bytes_per_second),
        shared_settings: if shares_settings { control.config.shared_settings.clone() } else { String::new() },
        obstacles: refused_directories(control),
        ..MemberReport::default()
    };
    let is_full = |id: &BrokerId| image.has_member_changes() && control.cluster.shortage(*id).is_some();
    let full = image.brokers().filter(|broker| !broker.is_leaving()).map(|broker| broker.id).filter(is_full);
    report
        .obstacles
        .extend(full.map(|id| format!("the disk of node {id} is too full to take records: free space there")));
    let damaged = control.metadata.damaged_replicas().into_iter().filter(|_| image.has_member_changes());
    report.obstacles.extend(BTreeSet::from_iter(damaged.map(|(_, id)| id)).into_iter().map(|id| {
        format!(
            "node {id} has damaged records, whose moves may wait for their repair: see chronik-server cluster status"
        )
    }));
    let last_copies = control.metadata.last_copies().into_keys().filter(|_| image.has_member_changes());
    report.obstacles.extend(BTreeSet::from_iter(last_copies.map(|(_, id)| id)).into_iter().map(|id| {
        format!(
            "node {id} may have records that the object store has lost, whose moves may wait until that loss has ended: see chronik-server cluster status"
        )
    }));
    let unchecked = control.cluster.sessions.lock().survey.conditions.awaiting_checks(&image);
    report
        .obstacles
        .extend(unchecked.into_iter().filter(|id| !image.has_replicas_on(*id) && !request.force).map(|id| {
        format!(
            "node {id} stays until the object store has shown its tiered records: see chronik-server cluster status. \
             If the node is down, start it, or remove it with --force"
        )
    }));
    let (voters_max, lists_moves) = (control.config.voters_max, request.dry_run);
    Ok(on_another_thread(move || {
        report.nodes = report::nodes(&image, &quorum, voters_max);
        report::add_progress(&mut report, &image, plan.as_ref(), &answers);
        plan.iter().filter(|_| lists_moves).for_each(|plan| report::add_moves(&mut report, &image, plan));
        report
    })
    .await)
}

/// Returns the nodes whose directories still take part in the Raft group.
fn heard(control: &Control, image: &Image) -> Vec<BrokerId> {
    let cluster = &control.cluster;
    let is_heard = |id: u64| id == cluster.raft_id || cluster.has_heard(id, control.session_timeout());
    image.brokers().filter(|broker| broker.raft_id().is_some_and(is_heard)).map(|broker| broker.id).collect()
}

fn refused_directories(control: &Control) -> Vec<String> {
    let mut refused = control.members.refused.borrow_mut();
    refused.retain(|_, (at, _)| at.elapsed() < REFUSAL_HOLDS);
    refused.values().map(|(_, refusal)| refusal.to_string()).collect()
}

/// Returns no command for a request that only asks for the report.
fn parse(request: &MemberCommand) -> Result<Option<Command>, Refusal> {
    let &MemberCommand { node_id: id, force, fewer_copies, accept_data_loss, .. } = request;
    if request.throttle_bytes_per_second == Some(0) {
        return Err(invalid("with a throttle of 0 no move would end", "give a rate such as 50MiB"));
    }
    let is_name = |name: &String| (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control);
    if !request.rack.iter().all(is_name) {
        return Err(invalid("the rack is empty, too long, or has control characters", "give a short name"));
    }
    let unknown = |_| invalid("this version does not know it", "upgrade the nodes");
    Ok(Some(match Action::try_from(request.action).map_err(unknown)? {
        Action::Describe => return Ok(None),
        Action::AddNode => {
            let Addresses { kafka, wal, raft } = request.addresses.clone().unwrap_or_default();
            let endpoints = ENDPOINTS.into_iter().zip([kafka, wal, raft]).map(endpoint).collect::<Result<_, _>>()?;
            Command::AddNode { id, endpoints, rack: request.rack.clone() }
        }
        Action::RemoveNode => Command::RemoveNode { id, force, fewer_copies, accept_data_loss },
        Action::CancelRemoval => Command::CancelRemoval { id },
        Action::ReplaceNode => Command::ReplaceNode { id, accept_data_loss },
        Action::Rebalance => Command::Rebalance { copies: u16::try_from(request.copies).unwrap_or(u16::MAX) },
        Action::CancelRebalance => Command::CancelRebalance,
    }))
}

fn endpoint((name, Address { host, port }): (&str, Address)) -> Result<Endpoint, Refusal> {
    let is_host = (1..=NAME_BYTES_MAX).contains(&host.len())
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:%".contains(&byte))
        && !host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified());
    match u16::try_from(port) {
        Ok(port @ 1..) if is_host => Ok(Endpoint { name: name.to_owned(), host, port, security_protocol: 0 }),
        _ => Err(invalid("an address is missing, or other nodes cannot connect to it", "give each one as HOST:PORT")),
    }
}

fn invalid(why: &str, fix: &str) -> Refusal {
    Refusal::new("the command is not valid", why, fix)
}

fn unavailable(error: SubmitError) -> MemberRefusal {
    MemberRefusal {
        cause: Cause::Unavailable.into(),
        what: "no metadata leader has answered".to_owned(),
        why: error.to_string(),
        fix: "check that a majority of the voters runs (chronik-server cluster status), and try again".to_owned(),
        partitions: Vec::new(),
    }
}

fn refused(refusal: MemberRefusal) -> MemberReport {
    MemberReport { refusal: Some(refusal), ..MemberReport::default() }
}
