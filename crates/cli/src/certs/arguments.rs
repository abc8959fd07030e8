//! Arguments of `certs`.

use std::path::PathBuf;

use chronik_security::authority::{AUTHORITY_DAYS, Subject, is_host};
use clap::{ArgGroup, Args, Subcommand, value_parser};

use crate::arguments::OutputArgument;

const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The limit of a common name (RFC 5280).
const NAME_BYTES_MAX: usize = 64;
pub(crate) const DEFAULT_DAYS: u32 = 730;

const EXAMPLES: &str = "Examples:
  chronik-server certs create
  chronik-server certs create --node n1=kafka1.example.com,10.0.0.1 --node n2=kafka2.example.com --client alice";

#[derive(Debug, Args)]
pub(crate) struct CertsArguments {
    #[command(subcommand)]
    pub(super) command: CertsCommand,
    /// Directory of the authority and its certificates
    #[arg(long, value_name = "DIR", default_value = "certs", global = true)]
    pub(super) dir: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(super) enum CertsCommand {
    /// Create a private authority, certificates for nodes and clients, the cluster secret and client properties. Without
    /// --node: one node named `node`
    #[command(after_help = EXAMPLES)]
    Create(Subjects),
    /// Issue certificates for further nodes and clients
    #[command(group(ArgGroup::new("subject").args(["node", "client"]).required(true).multiple(true)))]
    Add(Subjects),
    /// Replace certificates and their keys. The old certificates stay valid until they expire or are revoked
    Renew {
        /// Nodes and clients. Hosts after the name of a node replace those of its certificate
        #[arg(value_name = "NAME[=HOST,…]", required_unless_present = "all", value_parser = named)]
        names: Vec<Named>,
        /// All certificates that are not revoked
        #[arg(long, conflicts_with = "names")]
        all: bool,
        #[command(flatten)]
        lifetime: Lifetime,
    },
    /// Add all certificates of nodes or clients to the revocation list, ca.crl
    Revoke {
        /// Nodes and clients
        #[arg(value_name = "NAME", required = true, value_parser = name)]
        names: Vec<String>,
        /// Only the certificates that `renew` has replaced
        #[arg(long)]
        replaced: bool,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// List certificates with their hosts, expiry and state
    #[command(visible_alias = "list")]
    Show {
        /// PEM files of any authority [default: the certificates in the directory]
        #[arg(value_name = "FILE")]
        files: Vec<PathBuf>,
        #[command(flatten)]
        output: OutputArgument,
    },
}

#[derive(Debug, Args)]
pub(super) struct Subjects {
    /// A node, with the DNS names and IP addresses at which clients and other nodes reach it (repeatable). NAME counts as a
    /// host too [default hosts: localhost,127.0.0.1,::1]
    #[arg(long, value_name = "NAME[=HOST,…]", value_parser = named)]
    pub(super) node: Vec<Named>,
    /// A client that logs in with a certificate, as User:CN=NAME (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = name)]
    client: Vec<String>,
    #[command(flatten)]
    pub(super) lifetime: Lifetime,
}

#[derive(Debug, Args)]
pub(super) struct Lifetime {
    /// Days until the certificates expire
    #[arg(long, value_name = "N", default_value_t = DEFAULT_DAYS)]
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(AUTHORITY_DAYS)))]
    pub(super) days: u32,
}

/// `NAME[=HOST,…]`.
#[derive(Clone, Debug)]
pub(super) struct Named {
    pub(super) name: String,
    pub(super) hosts: Vec<String>,
}

impl Subjects {
    pub(super) fn all(&self) -> Vec<Subject> {
        self.node.iter().map(Named::to_node).chain(self.client.iter().map(|name| Subject::client(name))).collect()
    }
}

impl Named {
    pub(super) fn to_node(&self) -> Subject {
        let mut hosts = if self.hosts.is_empty() { LOOPBACK.map(str::to_owned).to_vec() } else { self.hosts.clone() };
        if is_host(&self.name) && !hosts.contains(&self.name) {
            hosts.push(self.name.clone());
        }
        Subject::node(&self.name, &hosts)
    }
}

fn named(text: &str) -> Result<Named, String> {
    match text.split_once('=') {
        Some((given, hosts)) => {
            Ok(Named { name: name(given)?, hosts: hosts.split(',').map(host).collect::<Result<_, _>>()? })
        }
        None => Ok(Named { name: name(text)?, hosts: Vec::new() }),
    }
}

/// A name becomes a part of file names, and of a principal in which nothing has to be escaped.
fn name(text: &str) -> Result<String, String> {
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-@".contains(letter));
    match is_plain && text.len() <= NAME_BYTES_MAX {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "a name has up to {NAME_BYTES_MAX} ASCII letters, digits and `._-@`, and begins with a letter or digit"
        )),
    }
}

fn host(text: &str) -> Result<String, String> {
    let text = text.trim();
    let host = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    match is_host(host) {
        true => Ok(host.to_lowercase()),
        false => Err(format!("`{text}` is not a DNS name or IP address; write it without a scheme and a port")),
    }
}
