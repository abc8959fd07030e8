//! The options that encode JSON by a schema, and the schemas that they name.

use chronik_config::{Code, Problem};
use chronik_schema::SchemaId;
use clap::{Args, value_parser};

use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::HttpArguments;
use crate::print::harmless;
use crate::record_text::encode::{Encoder, Encoders};
use crate::schema_client::Registry;

#[derive(Debug, Args)]
#[command(next_help_heading = "Schemas")]
pub(crate) struct EncodingArguments {
    /// Values are JSON: encode them by a schema of the registry, as Confluent's serializers do
    #[arg(long)]
    encode: bool,
    /// Subject of the values [default: TOPIC-value]
    #[arg(long, requires = "encode")]
    subject: Option<String>,
    /// Version of that subject [default: the latest]
    #[arg(long, value_name = "N", requires = "encode", value_parser = value_parser!(u32).range(1..))]
    schema_version: Option<u32>,
    /// Protobuf message of the values [default: the first of the schema]
    #[arg(long, value_name = "NAME", requires = "encode")]
    message: Option<String>,
    /// Keys are JSON: encode them too
    #[arg(long)]
    encode_key: bool,
    /// Subject of the keys [default: TOPIC-key]
    #[arg(long, value_name = "SUBJECT", requires = "encode_key")]
    key_subject: Option<String>,
    /// Version of that subject [default: the latest]
    #[arg(long, value_name = "N", requires = "encode_key", value_parser = value_parser!(u32).range(1..))]
    key_schema_version: Option<u32>,
    /// Protobuf message of the keys [default: the first of the schema]
    #[arg(long, value_name = "NAME", requires = "encode_key")]
    key_message: Option<String>,
    #[command(flatten)]
    pub(super) http: HttpArguments,
}

impl EncodingArguments {
    pub(super) fn needs_registry(&self) -> bool {
        self.encode || self.encode_key
    }

    pub(super) async fn encoders(&self, registry: &Registry, topic: &str) -> Result<Encoders, Failure> {
        let mut encoders = Encoders::default();
        if self.encode_key {
            let subject = self.key_subject.clone().unwrap_or_else(|| format!("{topic}-key"));
            encoders.key = Some(encoder(registry, &subject, self.key_schema_version, &self.key_message).await?);
        }
        if self.encode {
            let subject = self.subject.clone().unwrap_or_else(|| format!("{topic}-value"));
            encoders.value = Some(encoder(registry, &subject, self.schema_version, &self.message).await?);
        }
        Ok(encoders)
    }
}

async fn encoder(
    registry: &Registry,
    subject: &str,
    number: Option<u32>,
    message: &Option<String>,
) -> Result<Encoder, Failure> {
    let version = registry.version(subject, number, false).await.map_err(|mut failure| {
        if failure.exit == Exit::NotFound && number.is_none() {
            failure.problem.fix =
                harmless(&format!("register a schema: chronik-server schema register {subject} FILE"));
        }
        failure
    })?;
    let name = format!("version {} of subject `{subject}`", version["version"]);
    let schema = registry.parse(&version, subject).await?.map_err(|cause| {
        let problem = Problem::error(Code::Data, harmless(&format!("{name} cannot be used: {cause}")));
        Failure::new(problem.fix("choose another version or subject"), Exit::Failed)
    })?;
    Ok(Encoder { id: SchemaId::Id(registry.id(&version)?), schema, message: message.clone(), name })
}
