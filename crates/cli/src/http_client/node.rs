//! Finds the HTTP port of a node. The command logs in there with the properties of its Kafka client.

use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::Pin;

use chronik_client::{Cluster, Sasl, Settings, Topics};
use chronik_config::{Address, Code, Problem, Value, is_wildcard, schema};
use clap::Args;
use serde_json::Value as Json;

use super::{HttpClient, Method, parse_url};
use crate::arguments::OldFlags;
use crate::connection::{BrokerArguments, ConnectionArguments, Failure, Properties, Session, targets, tls};
use crate::exit::Exit;
use crate::print;

const DEFAULT_PORT: u16 = 6092;
const NAME_IT: &str = "name the HTTP address of a node: --http URL";

/// The option of a command that calls the HTTP API of a node.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct HttpArguments {
    /// HTTP address of a node, such as https://host:6092 [default: `node.addresses.http` of the configuration, else port
    /// 6092 of the brokers]
    #[arg(long, value_name = "URL")]
    pub(crate) http: Option<String>,
}

impl HttpArguments {
    /// Finds the node, and runs `work` to its end. Errors are printed here. With `--http`, no broker is contacted.
    pub(crate) fn run(
        &self,
        connection: &ConnectionArguments,
        old: &OldFlags,
        work: impl AsyncFnOnce(HttpClient) -> Result<Exit, Failure>,
    ) -> Exit {
        let (brokers, config) = (&connection.brokers, connection.config.as_ref());
        let (settings, properties) = match brokers.settings(config, old) {
            Ok(settings) => settings,
            Err(problems) => {
                print::problems(&problems);
                return Exit::Configuration;
            }
        };
        let command: Pin<Box<dyn Future<Output = Result<Exit, Failure>>>> = Box::pin(async {
            let client = match &self.http {
                Some(url) => named(url, &settings, &properties)?,
                None => {
                    let session = Session { cluster: Cluster::connect(settings).await?, properties };
                    self.client(&session, brokers, config, old).await?
                }
            };
            work(client).await
        });
        match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(command).unwrap_or_else(Failure::print),
            Err(error) => Failure::machine(&error).print(),
        }
    }

    /// Returns the client for a node of the cluster of `session`, which was opened with the other arguments.
    pub(crate) async fn client(
        &self,
        session: &Session,
        brokers: &BrokerArguments,
        config: Option<&PathBuf>,
        old: &OldFlags,
    ) -> Result<HttpClient, Failure> {
        let settings = session.cluster.settings();
        if let Some(url) = &self.http {
            return named(url, settings, &session.properties);
        }
        let is_configured =
            brokers.bootstrap_server.is_empty() && session.properties.value("bootstrap.servers").is_none();
        let configured = is_configured.then(|| configured_address(config, old)).flatten();
        let port = configured.as_ref().and_then(|address| address.port).unwrap_or(DEFAULT_PORT);
        let metadata = session.cluster.metadata(Topics::None).await?;
        let mut hosts: Vec<String> = configured.and_then(|address| address.host).into_iter().collect();
        hosts.retain(|host| !is_wildcard(host));
        let bootstrap =
            settings.bootstrap_servers.iter().filter_map(|address| Address::parse(address, true).ok()?.host);
        for host in bootstrap.chain(metadata.brokers.into_values().map(|broker| broker.host)) {
            if !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        let mut first_failure = None;
        for host in hosts {
            let address = Address { host: Some(host), port: Some(port) };
            match found(&address, settings, metadata.cluster_id.as_deref()).await {
                Ok(client) => return Ok(client),
                Err(failure) => first_failure = first_failure.or(Some(failure)),
            }
        }
        Err(first_failure.expect("a session has a bootstrap server"))
    }
}

/// Returns the client for `--http`. Without a scheme, it uses TLS if the Kafka client does.
fn named(text: &str, settings: &Settings, properties: &Properties) -> Result<HttpClient, Failure> {
    let scheme = if settings.security.tls.is_some() { "https" } else { "http" };
    let (url, login) = match Address::parse(text, true) {
        Ok(Address { host: Some(host), port }) if !text.contains(['/', '@']) => {
            parse_url(&format!("{scheme}://{}", Address { host: Some(host), port: port.or(Some(DEFAULT_PORT)) }))?
        }
        _ => parse_url(text)?,
    };
    let tls = match settings.security.tls.clone() {
        None if url.starts_with("https") => {
            Some(tls::config(properties).map_err(|problem| Failure::new(problem, Exit::Configuration))?)
        }
        tls => tls,
    };
    HttpClient::new(url, tls, login.or_else(|| settings.security.sasl.clone()), settings)
}

fn configured_address(config: Option<&PathBuf>, old: &OldFlags) -> Option<Address> {
    let node = targets::of(&[], config, old).ok()?.1?;
    match &node.settings.entry(schema::find("node.addresses.http")?).value {
        Some(Value::Address(address)) => Some(address.clone()),
        _ => None,
    }
}

/// Returns the client for an address that the user has not named, if a node of the right cluster answers there.
async fn found(address: &Address, settings: &Settings, cluster_id: Option<&str>) -> Result<HttpClient, Failure> {
    let host = address.host.as_deref().unwrap_or_default();
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let (tls, login) = (&settings.security.tls, &settings.security.sasl);
    if tls.is_none() && !is_local && matches!(login.as_deref(), Some(Sasl::Scram { .. })) {
        let problem = Problem::error(Code::Contradiction, format!("the login at {address} would show the password"))
            .why("unlike SCRAM, HTTP sends the password itself, and the client does not use TLS")
            .fix(format!("give --http https://{address}; --http http://{address} sends it in plain text"));
        return Err(Failure::new(problem, Exit::Refused));
    }
    // An HTTP port on loopback has no TLS by default, even if the listeners have.
    let schemes = [("https", tls.is_some()), ("http", tls.is_none() || is_local)];
    let mut first_failure = None;
    for (scheme, _) in schemes.into_iter().filter(|(_, is_tried)| *is_tried) {
        let client = HttpClient::new(format!("{scheme}://{address}"), tls.clone(), login.clone(), settings)?;
        match client.send(Method::GET, "/api/v1/session", None).await {
            Ok(response) if [401, 403, 421, 429, 503].contains(&response.status) => return Err(response.failure()),
            Ok(response) => return checked(client, &response.into_json().unwrap_or_default(), cluster_id),
            Err(failure) if failure.exit == Exit::Unreachable => first_failure = first_failure.or(Some(failure)),
            Err(failure) => return Err(failure),
        }
    }
    let failure = first_failure.expect("one of the schemes is tried");
    Err(Failure::new(failure.problem.fix(NAME_IT), failure.exit))
}

/// Two clusters on one machine have the same default port, and only one of them gets it.
fn checked(client: HttpClient, session: &Json, cluster_id: Option<&str>) -> Result<HttpClient, Failure> {
    let why = match session["cluster_id"].as_str() {
        Some(found) if cluster_id.is_none_or(|wanted| wanted == found) => return Ok(client),
        Some(_) => "the node there belongs to another cluster than the brokers",
        None => "the server there is not a Chronik node of version 0.10 or later",
    };
    let problem = Problem::error(Code::Unreachable, format!("{} is not the HTTP port of this cluster", client.url));
    Err(Failure::new(problem.why(why).fix(NAME_IT), Exit::Unreachable))
}
