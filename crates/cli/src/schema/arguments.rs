//! Arguments of `schema`.

use std::path::PathBuf;

use chronik_schema::{Format, Guid, SchemaId};
use clap::{Args, Subcommand, value_parser};
use serde_json::{Value as Json, json};

use crate::arguments::{NodeArguments, OutputArgument};
use crate::connection::ConnectionArguments;
use crate::http_client::HttpArguments;

const EXAMPLES: &str = "Examples:
  chronik-server schema register orders-value order.avsc
  chronik-server schema register orders-value order.proto --reference money.proto=money:1
  chronik-server schema check orders-value order.avsc
  chronik-server schema get orders-value --version 1
  chronik-server schema list 'orders*' --versions
  chronik-server schema propose clicks > clicks.json
  chronik-server schema import http://old-registry:8081";

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// List subjects with their latest versions
    #[command(visible_alias = "ls", after_help = EXAMPLES)]
    List(ListArguments),
    /// Print a schema, by its subject or by its id
    #[command(visible_alias = "describe", after_help = EXAMPLES)]
    Get(GetArguments),
    /// Add a schema to a subject as its next version, unless the subject has it already
    #[command(after_help = EXAMPLES)]
    Register(RegisterArguments),
    /// Test whether `register` would accept a schema, and change nothing. Exit code 7 means that it is incompatible
    #[command(after_help = EXAMPLES)]
    Check(CheckArguments),
    /// Delete a subject or one of its versions. Their records stay readable, unless --permanent is given
    #[command(visible_alias = "rm")]
    Delete(DeleteArguments),
    /// Copy the subjects of another registry with their ids, versions and settings. A repetition copies what is new
    #[command(after_help = EXAMPLES)]
    Import(ImportArguments),
    /// Print a JSON Schema for the latest JSON values of a topic. Once registered, it gives the topic's table its columns
    #[command(after_help = EXAMPLES)]
    Propose(ProposeArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ProposeArguments {
    /// Topic whose values are JSON objects
    pub(super) topic: String,
    /// Offsets to read at the end of each partition
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u32).range(1..))]
    pub(super) last: u32,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Common {
    #[command(flatten)]
    pub(super) output: OutputArgument,
    #[command(flatten)]
    pub(super) http: HttpArguments,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Subjects to list; 'orders*' lists all that match [default: all]
    pub(super) subject: Vec<String>,
    /// List every version
    #[arg(long)]
    pub(super) versions: bool,
    /// Also list deleted versions whose ids still resolve
    #[arg(long)]
    pub(super) deleted: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
pub(crate) struct GetArguments {
    /// Subject, such as orders-value. With --id it selects the context
    #[arg(required_unless_present = "id", value_parser = subject)]
    pub(super) subject: Option<String>,
    /// Version of the subject [default: the latest]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) version: Option<u32>,
    /// Id or GUID of the schema, as a record has it
    #[arg(long, value_parser = id, conflicts_with_all = ["version", "deleted"])]
    pub(super) id: Option<SchemaId>,
    /// Also find a deleted version
    #[arg(long)]
    pub(super) deleted: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

/// A schema for a subject.
#[derive(Debug, Args)]
pub(crate) struct RegisterArguments {
    /// Subject: TOPIC-value for the values of a topic, TOPIC-key for its keys
    #[arg(value_parser = subject)]
    pub(super) subject: String,
    /// File with the schema; - is standard input
    pub(super) file: PathBuf,
    /// avro, protobuf or json [default: by the file's extension, .avsc or .proto, else by its content]
    #[arg(long = "type", value_name = "TYPE")]
    pub(super) format: Option<Format>,
    /// A schema that this one uses (repeatable). NAME is the Avro type, the imported file or the $ref
    #[arg(long, value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    pub(super) reference: Vec<Json>,
    /// Take schemas that differ only in order or spelling for the same
    #[arg(long)]
    pub(super) normalize: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    #[command(flatten)]
    pub(super) schema: RegisterArguments,
    /// Compare with this version only [default: the versions that the subject's compatibility level selects]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) version: Option<u32>,
    /// Fail with exit code 6 if the subject does not exist. A new subject accepts every valid schema
    #[arg(long)]
    pub(super) must_exist: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// Subject, such as orders-value
    #[arg(value_parser = subject)]
    pub(super) subject: String,
    /// Delete only this version
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) version: Option<u32>,
    /// Also remove the schemas: records that have their ids cannot be decoded afterwards
    #[arg(long)]
    pub(super) permanent: bool,
    /// Do not ask before --permanent
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Succeed if the subject or version does not exist
    #[arg(long)]
    pub(super) if_exists: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
pub(crate) struct ImportArguments {
    /// Address of the other registry, such as https://user@host:8081
    pub(super) url: String,
    /// File with the password for the user in the URL
    #[arg(long, value_name = "FILE")]
    pub(super) password_file: Option<PathBuf>,
    /// Say what would be copied, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

impl SchemaCommand {
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        match self {
            Self::List(ListArguments { common, .. })
            | Self::Get(GetArguments { common, .. })
            | Self::Register(RegisterArguments { common, .. })
            | Self::Check(CheckArguments { schema: RegisterArguments { common, .. }, .. })
            | Self::Delete(DeleteArguments { common, .. })
            | Self::Import(ImportArguments { common, .. }) => common.connection.complete(before),
            Self::Propose(propose) => propose.connection.complete(before),
        }
    }
}

/// A URL cannot have these names as a part of its path.
fn subject(text: &str) -> Result<String, &'static str> {
    if matches!(text, "" | "." | "..") { Err("a subject is a name, such as orders-value") } else { Ok(text.to_owned()) }
}

fn id(text: &str) -> Result<SchemaId, &'static str> {
    let guid = || text.parse::<Guid>().ok().map(SchemaId::Guid);
    text.parse().ok().map(SchemaId::Id).or_else(guid).ok_or("an id is a number, or a GUID")
}

/// Without a version, the registry stores the number of the latest.
fn reference(text: &str) -> Result<Json, &'static str> {
    let (name, target) = text
        .rsplit_once('=')
        .filter(|(name, target)| !name.is_empty() && !target.is_empty())
        .ok_or("write NAME=SUBJECT or NAME=SUBJECT:VERSION, such as money.proto=money:1")?;
    let numbered = target.rsplit_once(':').and_then(|(subject, number)| Some((subject, number.parse::<i32>().ok()?)));
    let (subject, version) = numbered.unwrap_or((target, -1));
    Ok(json!({ "name": name, "subject": subject, "version": version }))
}
