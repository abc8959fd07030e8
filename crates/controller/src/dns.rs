//! Resolves the addresses of other nodes by DNS, once for each new connection. A node that has moved is found at its
//! new address, and connected nodes send no queries.
//!
//! Where node 2 takes records, below `chronik.default.svc`: of the SRV records of `_wal._tcp.chronik.default.svc` (RFC 2782) the one whose target is
//! `NAME-1.…`, as a StatefulSet of Kubernetes names its second pod. Where there is none it is looked for where the list of peers has it, and then at
//! every address of the service itself: nodes say who they are.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use chronik_runtime::config::{Dns, HostPort};
use chronik_runtime::ids::random_id;
use chronik_state::ids::BrokerId;
use simple_dns::rdata::{OPT, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;
use tracing::debug;

/// The port for the metadata's Raft group, as Kubernetes names it.
pub(crate) const RAFT: &str = "raft";
/// The port for the records of leaders.
pub const WAL: &str = "wal";

/// How long a server may take. One that does not answer keeps nobody from looking where the list says.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Bytes of an answer by UDP that are sure not to be cut into pieces on their way (dnsflagday.net/2020); longer ones come by TCP.
const UDP_BYTES_MAX: u16 = 1232;

/// Returns the addresses to try for `port` of node `id`, the most likely first. `listed` has its addresses from the
/// configuration or the metadata; the result is empty only if `listed` is.
pub async fn addresses(dns: Option<&Dns>, id: BrokerId, port: &str, listed: &[HostPort]) -> Vec<HostPort> {
    let Some(dns) = dns else { return listed.to_vec() };
    let Some(answer) = Resolver(dns).ask(&format!("_{port}._tcp.{}", dns.service), TYPE::SRV).await else { return listed.to_vec() };
    let mut places = Vec::new();
    let mut of_node = answer.services.iter().filter(|(target, _)| node_of(target, dns.first_node_id) == Some(id));
    // A pod has one record. Were there more, each might be waited for.
    if let Some((target, port)) = of_node.next() {
        let known = answer.beside.iter().filter(|(name, _)| name.eq_ignore_ascii_case(target)).map(|(_, ip)| *ip);
        let mut found: Vec<IpAddr> = known.collect();
        if found.is_empty() {
            found = Resolver(dns).addresses(target).await;
        }
        places.extend(found.into_iter().map(|ip| at(ip, *port)));
    }
    let is_named = !places.is_empty();
    places.extend_from_slice(listed);
    if let Some(first) = listed.first().filter(|_| !is_named) {
        places.extend(Resolver(dns).addresses(&dns.service).await.into_iter().map(|ip| at(ip, first.port)));
    }
    places
}

/// Returns the pods that have an SRV record for `raft`, by ordinal: the name and port of each, and the address to connect
/// to. Returns none if no name server answers.
pub(crate) async fn pods(dns: &Dns) -> Option<BTreeMap<usize, (String, HostPort)>> {
    let answer = Resolver(dns).ask(&format!("_{RAFT}._tcp.{}", dns.service), TYPE::SRV).await?;
    let mut pods = BTreeMap::new();
    for (target, port) in &answer.services {
        let Some(ordinal) = node_of(target, 0).and_then(|ordinal| usize::try_from(ordinal).ok()) else { continue };
        let ip = match answer.beside.iter().find(|(name, _)| name.eq_ignore_ascii_case(target)) {
            Some((_, ip)) => Some(*ip),
            None => Resolver(dns).addresses(target).await.first().copied(),
        };
        let named = HostPort { host: target.clone(), port: *port };
        pods.insert(ordinal, (named.to_string(), ip.map_or(named, |ip| at(ip, *port))));
    }
    Some(pods)
}

fn at(ip: IpAddr, port: u16) -> HostPort {
    HostPort { host: ip.to_string(), port }
}

/// Pods are counted from 0.
fn node_of(target: &str, first_node_id: BrokerId) -> Option<BrokerId> {
    let (_, ordinal) = target.split('.').next()?.rsplit_once('-')?;
    ordinal.parse::<BrokerId>().ok()?.checked_add(first_node_id)
}

/// What a server said.
#[derive(Debug, Default, PartialEq, Eq)]
struct Answer {
    /// Targets and ports of SRV records.
    services: Vec<(String, u16)>,
    /// Addresses of the name that was asked for.
    addresses: Vec<IpAddr>,
    /// Names with their addresses, told beside: of targets, but of name servers as well.
    beside: Vec<(String, IpAddr)>,
}

/// Asks the configured name servers.
struct Resolver<'a>(&'a Dns);

impl Resolver<'_> {
    /// IPv4 goes first: a node listens on all addresses of that kind unless it is told otherwise.
    async fn addresses(&self, name: &str) -> Vec<IpAddr> {
        for kind in [TYPE::A, TYPE::AAAA] {
            let answer = self.ask(name, kind).await.unwrap_or_default();
            if !answer.addresses.is_empty() {
                return answer.addresses;
            }
        }
        Vec::new()
    }

    /// The answer of the first server that gives one; an empty one for a name that does not exist.
    async fn ask(&self, name: &str, kind: TYPE) -> Option<Answer> {
        for server in &self.0.servers {
            match timeout(ANSWER_WITHIN, ask(*server, name, kind)).await {
                Ok(Ok(answer)) => return Some(answer),
                Ok(Err(error)) => debug!(%server, name, "the DNS query failed: {error}"),
                Err(_) => debug!(%server, name, "no answer from DNS within {ANSWER_WITHIN:?}"),
            }
        }
        None
    }
}

async fn ask(server: SocketAddr, name: &str, kind: TYPE) -> io::Result<Answer> {
    let id = u16::from_be_bytes(*random_id().first_chunk().expect("an id has 16 bytes"));
    let question = question(id, name, kind)?;
    // A port that nobody can guess, and no answers but those of the server.
    let any: SocketAddr = if server.is_ipv4() { ([0, 0, 0, 0], 0).into() } else { ([0; 16], 0).into() };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(server).await?;
    socket.send(&question).await?;
    let mut bytes = vec![0; UDP_BYTES_MAX.into()];
    loop {
        let length = socket.recv(&mut bytes).await?;
        let Some(packet) = answer_to(id, &bytes[..length]) else { continue };
        return match packet.has_flags(PacketFlag::TRUNCATION) {
            true => ask_by_tcp(server, id, &question).await,
            false => read(&packet),
        };
    }
}

/// RFC 7766: the same, with its length before it.
async fn ask_by_tcp(server: SocketAddr, id: u16, question: &[u8]) -> io::Result<Answer> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(question.len()).expect("a question is short").to_be_bytes();
    stream.write_all(&[&length, question].concat()).await?;
    let mut bytes = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut bytes).await?;
    let packet = answer_to(id, &bytes).ok_or_else(|| io::Error::other("the response does not match the query"))?;
    read(&packet)
}

fn question(id: u16, name: &str, kind: TYPE) -> io::Result<Vec<u8>> {
    let name = Name::new(name.trim_end_matches('.')).map_err(io::Error::other)?;
    let mut packet = Packet::new_query(id);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    packet.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
    *packet.opt_mut() = Some(OPT { opt_codes: Vec::new(), udp_packet_size: UDP_BYTES_MAX, version: 0, flags: 0 });
    packet.build_bytes_vec().map_err(io::Error::other)
}

fn answer_to(id: u16, bytes: &[u8]) -> Option<Packet<'_>> {
    Packet::parse(bytes).ok().filter(|packet| packet.id() == id && packet.has_flags(PacketFlag::RESPONSE))
}

fn read(packet: &Packet<'_>) -> io::Result<Answer> {
    if !matches!(packet.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(io::Error::other(format!("{:?}", packet.rcode())));
    }
    let mut answer = Answer::default();
    for record in &packet.answers {
        match &record.rdata {
            RData::SRV(service) => answer.services.push((service.target.to_string(), service.port)),
            data => answer.addresses.extend(address(data)),
        }
    }
    let beside = packet.additional_records.iter();
    answer.beside.extend(beside.filter_map(|record| Some((record.name.to_string(), address(&record.rdata)?))));
    Ok(answer)
}

fn address(data: &RData<'_>) -> Option<IpAddr> {
    match data {
        RData::A(a) => Some(IpAddr::from(a.address.to_be_bytes())),
        RData::AAAA(aaaa) => Some(IpAddr::from(aaaa.address.to_be_bytes())),
        _ => None,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use simple_dns::ResourceRecord;
    use simple_dns::rdata::{A, SRV};
    use tokio::net::TcpListener;

    use super::*;

    const SERVICE: &str = "chronik.svc";

    /// A server that knows one address of the service.
    pub(crate) async fn knowing(ip: [u8; 4]) -> Dns {
        let mut known = a(SERVICE, 0);
        known.rdata = RData::A(A { address: u32::from_be_bytes(ip) });
        serve(Zone::from([(SERVICE, (vec![known], Vec::new()))])).await
    }

    /// What it knows by name: answers, and what stands beside them.
    type Zone = BTreeMap<&'static str, (Vec<ResourceRecord<'static>>, Vec<ResourceRecord<'static>>)>;

    fn a(name: &'static str, last: u8) -> ResourceRecord<'static> {
        let address = u32::from_be_bytes([10, 0, 0, last]);
        ResourceRecord::new(Name::new(name).unwrap(), CLASS::IN, 5, RData::A(A { address }))
    }

    fn srv(name: &'static str, target: &'static str, port: u16) -> ResourceRecord<'static> {
        let rdata = RData::SRV(SRV { priority: 0, weight: 0, port, target: Name::new(target).unwrap() });
        ResourceRecord::new(Name::new(name).unwrap(), CLASS::IN, 5, rdata)
    }

    fn reply(zone: &Zone, bytes: &[u8], by_tcp: bool) -> Vec<u8> {
        let question = Packet::parse(bytes).unwrap();
        let mut reply = Packet::new_reply(question.id());
        reply.questions = question.questions.clone();
        let asked = &question.questions[0];
        match zone.get(asked.qname.to_string().as_str()) {
            None => *reply.rcode_mut() = RCODE::NameError,
            // Too long for a datagram.
            Some((answers, _)) if answers.len() > 20 && !by_tcp => reply.set_flags(PacketFlag::TRUNCATION),
            Some((answers, beside)) => {
                reply.answers = answers.iter().filter(|record| record.match_qtype(asked.qtype)).cloned().collect();
                reply.additional_records = beside.clone();
            }
        }
        reply.build_bytes_vec().unwrap()
    }

    /// A server that knows `zone`, by UDP and by TCP.
    async fn serve(zone: Zone) -> Dns {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = tcp.local_addr().unwrap();
        let udp = UdpSocket::bind(server).await.unwrap();
        tokio::spawn(async move {
            let mut bytes = [0; 512];
            loop {
                tokio::select! {
                    asked = udp.recv_from(&mut bytes) => {
                        let (length, from) = asked.unwrap();
                        // Nobody is to believe what answers another question.
                        let mut other = reply(&zone, &bytes[..length], false);
                        other[0] ^= 1;
                        udp.send_to(&other, from).await.unwrap();
                        udp.send_to(&reply(&zone, &bytes[..length], false), from).await.unwrap();
                    }
                    accepted = tcp.accept() => {
                        let mut stream = accepted.unwrap().0;
                        let mut asked = vec![0; stream.read_u16().await.unwrap().into()];
                        stream.read_exact(&mut asked).await.unwrap();
                        let reply = reply(&zone, &asked, true);
                        stream.write_u16(reply.len() as u16).await.unwrap();
                        stream.write_all(&reply).await.unwrap();
                    }
                }
            }
        });
        Dns { service: SERVICE.to_owned(), servers: vec![server], first_node_id: 1 }
    }

    fn listed() -> Vec<HostPort> {
        vec![HostPort { host: "node2".to_owned(), port: 5001 }]
    }

    fn found(places: &[HostPort]) -> Vec<String> {
        places.iter().map(|place| format!("{}:{}", place.host, place.port)).collect()
    }

    #[tokio::test]
    async fn a_node_is_where_the_record_of_its_pod_says() {
        const RECORDS: &str = "_raft._tcp.chronik.svc";
        let records = ["c-0.chronik.svc", "c-1.chronik.svc", "c-10.chronik.svc"].map(|target| srv(RECORDS, target, 7000));
        let beside = vec![a("c-0.chronik.svc", 1), a("c-1.chronik.svc", 2)];
        let zone = Zone::from([
            (RECORDS, (records.to_vec(), beside)),
            ("c-10.chronik.svc", (vec![a("c-10.chronik.svc", 11)], Vec::new())),
        ]);
        let dns = serve(zone).await;
        assert_eq!(found(&addresses(Some(&dns), 2, RAFT, &listed()).await), ["10.0.0.2:7000", "node2:5001"]);
        assert_eq!(found(&addresses(Some(&dns), 11, RAFT, &listed()).await), ["10.0.0.11:7000", "node2:5001"], "asked for by name");
        let dns = Dns { first_node_id: 0, ..dns };
        assert_eq!(found(&addresses(Some(&dns), 0, RAFT, &listed()).await), ["10.0.0.1:7000", "node2:5001"]);
    }

    #[tokio::test]
    async fn without_records_it_is_looked_for_at_every_address_of_the_service() {
        let dns = serve(Zone::from([(SERVICE, (vec![a(SERVICE, 1), a(SERVICE, 2)], Vec::new()))])).await;
        assert_eq!(found(&addresses(Some(&dns), 2, WAL, &listed()).await), ["node2:5001", "10.0.0.1:5001", "10.0.0.2:5001"]);
    }

    #[tokio::test]
    async fn what_stands_beside_an_answer_is_no_answer() {
        let dns = serve(Zone::from([(SERVICE, (vec![a(SERVICE, 1)], vec![a("ns.svc", 53)]))])).await;
        assert_eq!(found(&addresses(Some(&dns), 2, WAL, &listed()).await), ["node2:5001", "10.0.0.1:5001"]);
    }

    #[tokio::test]
    async fn however_many_records_a_pod_has_it_is_asked_for_once() {
        const RECORDS: &str = "_raft._tcp.chronik.svc";
        let records = (7000..7020).map(|port| srv(RECORDS, "c-1.svc", port)).collect();
        let dns = serve(Zone::from([(RECORDS, (records, Vec::new())), ("c-1.svc", (vec![a("c-1.svc", 2)], Vec::new()))])).await;
        assert_eq!(found(&addresses(Some(&dns), 2, RAFT, &listed()).await), ["10.0.0.2:7000", "node2:5001"]);
    }

    #[tokio::test]
    async fn an_answer_that_is_too_long_for_a_datagram_comes_by_tcp() {
        const RECORDS: &str = "_raft._tcp.chronik.svc";
        let targets = (0..30).map(|ordinal| &*Box::leak(format!("c-{ordinal}.chronik.svc").into_boxed_str()));
        let records = targets.map(|target| srv(RECORDS, target, 7000)).collect();
        let dns = serve(Zone::from([(RECORDS, (records, vec![a("c-29.chronik.svc", 30)]))])).await;
        assert_eq!(found(&addresses(Some(&dns), 30, RAFT, &listed()).await)[0], "10.0.0.30:7000");
    }

    #[tokio::test]
    async fn without_an_answer_the_list_holds() {
        let nobody = UdpSocket::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let dns = Dns { service: SERVICE.to_owned(), servers: vec![nobody], first_node_id: 1 };
        assert_eq!(addresses(Some(&dns), 2, RAFT, &listed()).await, listed());
        assert_eq!(addresses(None, 2, RAFT, &listed()).await, listed());
    }
}
