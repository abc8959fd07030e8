//! Adds the user's connection options to the commands in a piece of advice, so that they reach the same cluster when pasted.

use clap::Command;

use crate::connection::ConnectionArguments;
use crate::connection::shell::{options_of, quoted};

const PROGRAM: &str = "chronik-server ";
/// Ends a command within a sentence.
const PUNCTUATION: [char; 4] = ['.', ',', ';', '`'];

/// The connection options of the running command, as the shell reads them.
pub(super) struct Advice {
    options: String,
    /// The option `--config` alone, for the commands that read only a store.
    config: String,
    /// Builds the command line of the whole program, which shows the commands that take these options.
    program: fn() -> Command,
}

impl Advice {
    pub(super) fn of(connection: &ConnectionArguments, program: fn() -> Command) -> Advice {
        let config = connection.config.as_ref().map(|path| format!(" --config {}", quoted(&path.to_string_lossy())));
        Advice { options: options_of(connection), config: config.unwrap_or_default(), program }
    }

    /// Returns `text` with the options behind each command that connects to a cluster.
    pub(super) fn complete(&self, text: &str) -> String {
        self.complete_for_store(text, None)
    }

    /// The same, and gives the `store` to each command of a backup.
    pub(super) fn complete_for_store(&self, text: &str, store: Option<&str>) -> String {
        if (self.options.is_empty() && store.is_none()) || !text.contains(PROGRAM) {
            return text.to_owned();
        }
        let (program, mut parts) = ((self.program)(), text.split(PROGRAM));
        let mut completed = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (command, length) = parse(&program, part);
            // A value may end with a dot.
            let length = part.find('`').filter(|_| completed.ends_with('`')).unwrap_or(length);
            let connects = ["bootstrap-server", "config"].iter().all(|long| option(command, long).is_some());
            let store = store.filter(|_| option(command, "store").is_some());
            let options = match (connects, store) {
                (true, _) => self.options.as_str(),
                (false, Some(_)) => &self.config,
                (false, None) => "",
            };
            let store = store.map(|url| format!(" --store {}", quoted(url))).unwrap_or_default();
            completed.extend([PROGRAM, &part[..length], options, &store, &part[length..]]);
        }
        completed
    }
}

/// Returns the command with which `text` begins, and the length of its words.
fn parse<'a>(program: &'a Command, text: &str) -> (&'a Command, usize) {
    let (mut command, mut length, mut start, mut awaits_value) = (program, 0, 0, false);
    for written in text.split(' ') {
        let word = written.trim_end_matches(PUNCTUATION);
        let is_number_or_placeholder =
            !word.is_empty() && word.chars().all(|c| c.is_ascii_digit() || c.is_ascii_uppercase());
        if awaits_value {
            awaits_value = false;
        } else if let Some(inner) = command.find_subcommand(word) {
            command = inner;
        } else if let Some(long) = word.strip_prefix("--") {
            awaits_value = option(command, long).is_some_and(|option| option.get_action().takes_values());
        } else if !is_number_or_placeholder {
            break;
        }
        (length, start) = (start + word.len(), start + written.len() + 1);
        if word != written {
            break;
        }
    }
    (command, length)
}

fn option<'a>(command: &'a Command, long: &str) -> Option<&'a clap::Arg> {
    command.get_arguments().find(|argument| argument.get_long() == Some(long))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::command;

    #[test]
    fn the_options_follow_each_command_that_connects() {
        let advice = Advice { options: " -b a:1".to_owned(), config: String::new(), program: command };
        for marked in [
            "if lost: chronik-server cluster replace-node 3§. If gone: chronik-server cluster remove-node 3 --force§",
            "chronik-server cluster list-nodes§ shows it, or chronik-server cluster remove-node ID --cancel§ keeps it",
            "chronik-server cluster add-node 4 --kafka d.example:1 --rack west§, then wait",
            "with `chronik-server backup restore TOPIC --prefix saved. --until TIME§`, and a time before",
            "last resort: chronik-server cluster recover",
            "run `chronik-server config check --online` on the node of chronik-server 0.7",
        ] {
            assert_eq!(advice.complete(&marked.replace('§', "")), marked.replace('§', " -b a:1"));
        }
    }

    #[test]
    fn the_commands_of_a_backup_get_their_store() {
        let connection = ConnectionArguments { config: Some("a.toml".into()), ..ConnectionArguments::default() };
        let advice = Advice::of(&connection, command);
        for words in ["backup take-over", "backup verify"] {
            let completed = advice.complete_for_store(&format!("run `chronik-server {words}`"), Some("s3://b/c"));
            assert_eq!(completed, format!("run `chronik-server {words} --config a.toml --store s3://b/c`"));
        }
        let other = "run `chronik-server config check --online`";
        assert_eq!(advice.complete_for_store(other, Some("s3://b/c")), other);
    }

    #[test]
    fn paths_are_quoted_and_secrets_left_out() {
        let mut connection = ConnectionArguments::default();
        connection.brokers.bootstrap_server = vec!["a:1".to_owned(), "b:2".to_owned()];
        connection.brokers.client_config = Some("my files/admin's".into());
        connection.brokers.property = vec!["sasl.username=ann".to_owned(), "sasl.password=hunter2".to_owned()];
        let expected =
            r" -b a:1,b:2 --client-config 'my files/admin'\''s' -X sasl.username=ann -X sasl.password=SECRET";
        assert_eq!(Advice::of(&connection, command).options, expected);
    }
}
