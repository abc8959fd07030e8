//! A single broker with a listener for each security protocol.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use chronik_client::{Sasl, Settings};
use chronik_security::authority::{Authority, Subject, Validity};
use chronik_security::scram::{Hash, ITERATIONS, new_salt};
use chronik_security::tls::{ClientTls, Passwords, Store, Trust};
use chronik_security::{Protocol, Secret};
use chronik_wire::message;
use chronik_wire::messages::AlterUserScramCredentialsRequest;
use chronik_wire::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;

use crate::kafka;
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{self, Broker, free_port};
use crate::session::Session;
use crate::topic::Topic;

/// The first choice of Java, OpenSSL and rustls. The client offers no other.
const CIPHER: &str = "TLS_AES_256_GCM_SHA384";
const USER: &str = "bench";
const HASH: Hash = Hash::Sha256;

pub(crate) struct Secured {
    pub(crate) broker: Broker,
    /// In the order of [`Protocol::NAMES`].
    ports: [u16; 4],
    authority: Authority,
    password: Secret,
}

impl Secured {
    /// Starts Chronik or Kafka, and creates a SCRAM user.
    pub(crate) fn start(lab: &mut Lab, peer: Peer) -> Result<Secured> {
        let directory = lab.scratch("secured");
        fs::create_dir_all(&directory)?;
        let ports = [free_port()?, free_port()?, free_port()?, free_port()?];
        let authority = Authority::generate("bench")?;
        let issued = authority.issue(&Subject::node("node", &["127.0.0.1"]), Validity::days(1))?;
        fs::write(directory.join("node.pem"), issued.key_pem + &issued.certificate_pem)?;
        let command = match peer {
            Peer::Kafka => kafka_command(lab, &directory, ports)?,
            _ => chronik_command(lab, &directory, ports[0], "commit", &listener_tables(ports))?,
        };
        let broker = Broker::start(command, ports[0], directory)?;
        broker.wait()?;
        Topic::create(&broker, peer, "started", 1)?;
        let (password, salt) = (Secret::new(chronik_security::scram::new_nonce()), new_salt());
        let user = message!(ScramCredentialUpsertion {
            name: USER.into(),
            mechanism: HASH as i8,
            iterations: ITERATIONS as i32,
            salted_password: HASH.salted_password(&password, &salt, ITERATIONS).into(),
            salt: salt.into(),
        });
        let request = message!(AlterUserScramCredentialsRequest { upsertions: vec![user] });
        Session::open(&broker)?.ask(&request, 0, |response| response.results[0].error_code)?;
        // A broker that has this topic has applied the earlier record of the user too.
        Topic::create(&broker, peer, "user-created", 1)?;
        Ok(Secured { broker, ports, authority, password })
    }

    /// Returns the settings of a client. It resumes no TLS session, so each connection costs a full handshake.
    pub(crate) fn client(&self, protocol: Protocol) -> Result<Settings> {
        let mut settings = Settings::new([format!("127.0.0.1:{}", self.ports[protocol as usize])]);
        let trust =
            Some(Trust::of(&Store::of_text("authority", self.authority.certificate_pem()), &Passwords::default())?);
        let mut tls = ClientTls { trust, cipher_suites: vec![CIPHER.to_owned()], ..ClientTls::default() }.build()?;
        Arc::make_mut(&mut tls).resumption = chronik_security::rustls::client::Resumption::disabled();
        settings.security.tls = protocol.has_tls().then_some(tls);
        settings.security.sasl = protocol.has_sasl().then(|| Sasl::scram(HASH, USER, self.password.clone()).into());
        Ok(settings)
    }
}

/// Returns the command for a node whose configuration ends with `tables`.
pub(crate) fn chronik_command(lab: &Lab, directory: &Path, port: u16, sync: &str, tables: &str) -> Result<Command> {
    let command = process::server(&lab.programs.server, directory, port, sync, &[])?;
    let file = directory.join("chronik.toml");
    fs::write(&file, fs::read_to_string(&file)? + tables)?;
    Ok(command)
}

fn listener_tables(ports: [u16; 4]) -> String {
    let mut text = "[tls]\ncert_file = \"node.pem\"\nkey_file = \"node.pem\"\n".to_owned();
    text.extend(Protocol::NAMES.iter().zip(ports).skip(1).map(|(name, port)| {
        format!("[[listeners]]\nname = \"{name}\"\nprotocol = \"{name}\"\naddress = \"127.0.0.1:{port}\"\n")
    }));
    text
}

fn kafka_command(lab: &Lab, directory: &Path, ports: [u16; 4]) -> Result<Command> {
    let jars = lab.programs.kafka_jars.as_deref().context("Apache Kafka's jars were not given")?;
    let controller = free_port()?;
    let mut command = kafka::prepare(jars, directory, &kafka::Node::alone(ports[0], controller))?;
    let listeners = Protocol::NAMES.iter().zip(ports).map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
    let listeners = listeners.collect::<Vec<_>>().join(",");
    let protocols = Protocol::NAMES.map(|name| format!("{name}:{name}")).join(",");
    let login = "scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;";
    for setting in [
        &format!("listeners={listeners},CONTROLLER://127.0.0.1:{controller}"),
        &format!("advertised.listeners={listeners}"),
        &format!("listener.security.protocol.map={protocols},CONTROLLER:PLAINTEXT"),
        &format!("listener.name.sasl_plaintext.{login}"),
        &format!("listener.name.sasl_ssl.{login}"),
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        "ssl.keystore.type=PEM",
        "ssl.keystore.location=node.pem",
    ] {
        command.args(["--override", setting]);
    }
    Ok(command)
}
