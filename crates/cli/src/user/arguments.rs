//! Arguments of `user`.

use std::path::PathBuf;

use chronik_security::sasl::Mechanism;
use chronik_security::scram::{Hash, ITERATIONS};
use clap::{Args, Subcommand, value_parser};

use crate::arguments::{NodeArguments, OutputArgument};
use crate::connection::ConnectionArguments;

/// Kafka's limit.
const ITERATIONS_MAX: i64 = 16_384;
const EXAMPLES: &str = "Examples:
  chronik-server user add alice --config chronik.toml --write-client-config alice.properties
  chronik-server user add billing --client-config admin.properties < password.txt";

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user. The password is read from the terminal or from standard input
    #[command(visible_alias = "create", after_help = EXAMPLES)]
    Add {
        /// Succeed, and change nothing, if the user exists
        #[arg(long)]
        if_not_exists: bool,
        #[command(flatten)]
        user: PasswordArguments,
    },
    /// List users with their mechanisms
    #[command(visible_alias = "ls")]
    List(Common),
    /// Change the password of a user. It is read from the terminal or from standard input
    Passwd(PasswordArguments),
    /// Delete users. Their ACLs and quotas stay
    #[command(visible_alias = "rm")]
    Delete(DeleteArguments),
}

#[derive(Debug, Args)]
pub(crate) struct Common {
    #[command(flatten)]
    pub(super) output: OutputArgument,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct PasswordArguments {
    /// Name of the user; ACLs name it as User:NAME
    #[arg(value_name = "NAME", value_parser = name)]
    pub(super) name: String,
    /// SCRAM-SHA-256 or SCRAM-SHA-512 (repeatable) [default: those that the user has; both for a new user]
    #[arg(long, value_name = "MECHANISM", value_delimiter = ',', value_parser = mechanism)]
    pub(super) mechanism: Vec<Hash>,
    /// Rounds of password hashing [default: as before; 4096 for a new user]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(i64::from(ITERATIONS)..=ITERATIONS_MAX))]
    pub(super) iterations: Option<u32>,
    /// Write client properties with which the user logs in, for Java clients and this program
    #[arg(long, value_name = "FILE")]
    pub(super) write_client_config: Option<PathBuf>,
    /// Replace that file if it exists
    #[arg(long, requires = "write_client_config")]
    pub(super) overwrite: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// Names of the users
    #[arg(value_name = "NAME", required = true)]
    pub(super) names: Vec<String>,
    /// Succeed if a user does not exist
    #[arg(long)]
    pub(super) if_exists: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

impl UserCommand {
    /// Takes the configuration file that was given before the command.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        let common = match self {
            UserCommand::Add { user, .. } | UserCommand::Passwd(user) => &mut user.common,
            UserCommand::List(common) | UserCommand::Delete(DeleteArguments { common, .. }) => common,
        };
        common.connection.complete(before);
    }
}

fn name(text: &str) -> Result<String, &'static str> {
    match text {
        "" | "*" => Err("a user needs a name"),
        _ if text.starts_with("User:") => Err("write the name without `User:`"),
        _ if text.trim() != text || text.contains(char::is_control) => {
            Err("a name has no control characters, and no spaces at its ends")
        }
        _ => Ok(text.to_owned()),
    }
}

fn mechanism(text: &str) -> Result<Hash, &'static str> {
    match Mechanism::from_name(&text.to_uppercase()) {
        Some(Mechanism::Scram(hash)) => Ok(hash),
        _ => Err("write SCRAM-SHA-256 or SCRAM-SHA-512; Chronik checks PLAIN against either"),
    }
}
