//! `topic`: lists, describes, creates, changes and deletes topics, by Kafka's own APIs.

pub(crate) mod arguments;
mod configs;
mod create;
mod delete;
mod describe;
mod list;
mod ready;
mod set;
mod tier_cost;
mod words;

use chronik_client::Cluster;

use crate::arguments::OldFlags;
use crate::exit::Exit;
use arguments::TopicCommand;

pub(crate) fn run(command: &TopicCommand, old: &OldFlags) -> Exit {
    match command {
        TopicCommand::List(arguments) => {
            arguments.connection.run(old, async |session| list::run(arguments, &session.cluster).await)
        }
        TopicCommand::Describe(arguments) => {
            arguments.connection.run(old, async |session| describe::run(arguments, &session.cluster).await)
        }
        TopicCommand::Delete(arguments) => {
            arguments.connection.run(old, async |session| delete::run(arguments, &session.cluster).await)
        }
        TopicCommand::Create(arguments) => match words::split_config(&arguments.config) {
            Ok((configs, file)) => arguments
                .brokers
                .run(file.as_ref(), old, async |session| create::run(arguments, &configs, &session.cluster).await),
            Err(failure) => failure.print(),
        },
        TopicCommand::Set(arguments) => match words::split_config(&arguments.config) {
            Ok((configs, file)) => arguments
                .brokers
                .run(file.as_ref(), old, async |session| set::run(arguments, configs, &session.cluster).await),
            Err(failure) => failure.print(),
        },
    }
}

/// How long a broker may take for a change: a little less than the command, so that its answer arrives.
pub(crate) fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.time_left().as_millis() * 9 / 10).unwrap_or(i32::MAX)
}
