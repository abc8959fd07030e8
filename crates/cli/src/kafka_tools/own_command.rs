//! A command of `chronik-server` into which the options of a tool are translated.

use std::fmt::Display;

use clap::Parser;

use super::bootstrap::Bootstrap;
use crate::acl::arguments::AclCommand;
use crate::arguments::OldFlags;
use crate::consume::arguments::ConsumeArguments;
use crate::exit::Exit;
use crate::group::arguments::GroupCommand;
use crate::produce::arguments::ProduceArguments;

pub(super) struct OwnCommand(Vec<String>);

#[derive(Parser)]
enum Parsed {
    #[command(subcommand)]
    Acl(Box<AclCommand>),
    #[command(subcommand)]
    Group(Box<GroupCommand>),
    Produce(Box<ProduceArguments>),
    Consume(Box<ConsumeArguments>),
}

impl OwnCommand {
    pub(super) fn new(words: &str) -> OwnCommand {
        OwnCommand(["chronik-server"].into_iter().chain(words.split(' ')).map(str::to_owned).collect())
    }

    pub(super) fn flag(mut self, name: &str, is_set: bool) -> OwnCommand {
        self.0.extend(is_set.then(|| format!("--{name}")));
        self
    }

    /// Adds the option once for each value.
    pub(super) fn option(mut self, name: &str, values: impl IntoIterator<Item = impl Display>) -> OwnCommand {
        self.0.extend(values.into_iter().map(|value| format!("--{name}={value}")));
        self
    }

    /// Waits for a broker, and runs the command on `names`.
    pub(super) fn run(self, names: &[String], bootstrap: &Bootstrap) -> Exit {
        let words = [self.0, bootstrap.own_options(), vec!["--".to_owned()], names.to_vec()].concat();
        let parsed = match Parsed::try_parse_from(words) {
            Ok(parsed) => parsed,
            Err(error) => return super::print_usage(&error),
        };
        let waited = bootstrap.run(async |cluster| {
            // Kafka's consumer has a missing topic created, as its producer does.
            if let (Parsed::Consume(_), [topic]) = (&parsed, names) {
                crate::produce::topic::find_or_create(cluster, topic).await?;
            }
            Ok(())
        });
        if waited != Exit::Done {
            return waited;
        }
        let old = OldFlags::default();
        match parsed {
            Parsed::Acl(command) => crate::acl::run(&command, &old),
            Parsed::Group(command) => crate::group::run(&command, &old),
            Parsed::Produce(arguments) => crate::produce::run(&arguments, &old),
            Parsed::Consume(arguments) => crate::consume::run(&arguments, &old),
        }
    }
}
