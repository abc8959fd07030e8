//! Completions: what clap writes for a shell, and live names of topics and groups.
//!
//! The script asks this program for names with a hidden command, which gets the words of the line and finds out which argument
//! the last one belongs to. Names come from users, so that no shell may evaluate them.

mod line;
mod script;

use std::time::Duration;

use chronik_client::{Cluster, Topics};
use clap::{Args, Command};

use crate::arguments::OldFlags;
use crate::exit::Exit;
use crate::print;
use line::{Line, Names};

/// Longest time for a completion: whoever waits for it is typing.
const PATIENCE: Duration = Duration::from_secs(2);

/// Arguments of the hidden command `complete-names`.
#[derive(Debug, Args)]
pub(crate) struct NamesArguments {
    /// All words of the line, the last one as far as it is typed
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

/// Prints the script of a shell.
pub(crate) fn script(shell: clap_complete::Shell, program: &Command) -> Exit {
    let mut written = Vec::new();
    clap_complete::generate(shell, &mut visible(program), "chronik-server", &mut written);
    print::out(&script::with_names(shell, &String::from_utf8_lossy(&written)));
    Exit::Done
}

/// The command without its hidden subcommands and options, which clap_complete would offer.
fn visible(command: &Command) -> Command {
    // clap takes only static names. They are few, and the process ends soon.
    let fixed = |name: &str| -> &'static str { name.to_owned().leak() };
    let subcommands = command.get_subcommands().filter(|command| !command.is_hide_set());
    Command::new(fixed(command.get_name()))
        .about(command.get_about().cloned().unwrap_or_default())
        .visible_aliases(command.get_visible_aliases().map(fixed))
        .args(command.get_arguments().filter(|argument| !argument.is_hide_set()))
        .subcommands(subcommands.map(visible))
}

/// Prints the names that fit the last word, one a line. Prints nothing where there is no cluster, or no such argument.
pub(crate) fn names(arguments: &NamesArguments, old: &OldFlags, program: &Command) -> Exit {
    let line = Line::of(&arguments.words);
    let Some(wanted) = line.wanted(program) else { return Exit::Done };
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return Exit::Done };
    let found = runtime.block_on(async { tokio::time::timeout(PATIENCE, ask(&line, wanted, old)).await });
    let is_plain = |name: &String| !name.chars().any(char::is_control);
    let names = found.ok().flatten().unwrap_or_default();
    let fitting = names.into_iter().filter(|name| name.starts_with(line.last()) && is_plain(name));
    print::out(&fitting.map(|name| name + "\n").collect::<String>());
    Exit::Done
}

async fn ask(line: &Line, wanted: Names, old: &OldFlags) -> Option<Vec<String>> {
    let connection = line.connection();
    let (settings, _) = connection.brokers.settings(connection.config.as_ref(), old).ok()?;
    let cluster = Cluster::connect(settings).await.ok()?;
    match wanted {
        Names::Topics => {
            let topics = cluster.metadata(Topics::All).await.ok()?.topics.into_values();
            Some(topics.filter(|topic| !topic.is_internal).map(|topic| topic.name).collect())
        }
        Names::Groups => crate::group::names(&cluster).await,
    }
}
