//! The line that is being typed: which names its last word may be, and how the cluster is reached.

use std::path::PathBuf;

use clap::{Arg, Command};

use crate::connection::ConnectionArguments;

/// The names that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Names {
    Topics,
    Groups,
}

/// The words of a line, the program first.
#[derive(Debug)]
pub(super) struct Line(Vec<String>);

impl Line {
    /// Joins what bash takes apart at `:` and `=`.
    pub(super) fn of(words: &[String]) -> Line {
        let mut joined: Vec<String> = Vec::new();
        let mut is_open = false;
        for word in words {
            let is_break = !word.is_empty() && word.chars().all(|letter| matches!(letter, ':' | '='));
            match joined.last_mut().filter(|_| is_break || is_open) {
                Some(last) => last.push_str(word),
                None => joined.push(word.clone()),
            }
            is_open = is_break;
        }
        Line(joined)
    }

    pub(super) fn last(&self) -> &str {
        self.0.last().map(String::as_str).unwrap_or_default()
    }

    /// The names that the last word may be; none where another kind of argument stands there.
    pub(super) fn wanted(&self, program: &Command) -> Option<Names> {
        let (last, before) = self.0.split_last()?;
        let (mut command, mut option, mut position) = (program, None, 0);
        for word in before.iter().skip(1) {
            // A value of an option is no command.
            if option.take().is_some() {
                continue;
            }
            match command.find_subcommand(word) {
                Some(found) => (command, position) = (found, 0),
                None if word.starts_with('-') => option = option_with_value(command, word),
                None => position += 1,
            }
        }
        if last.starts_with('-') || command.get_name() == "create" {
            return None;
        }
        let argument = option.or_else(|| positional(command, position))?;
        let name = argument.get_value_names()?.first()?;
        match name.split(['[', '|']).next()? {
            "TOPIC" => Some(Names::Topics),
            "GROUP" => Some(Names::Groups),
            _ => None,
        }
    }

    /// The connection options of the line.
    pub(super) fn connection(&self) -> ConnectionArguments {
        let mut connection = ConnectionArguments::default();
        let mut words = self.0.iter();
        while let Some(word) = words.next() {
            let (option, value) = match word.split_once('=').filter(|_| word.starts_with("--")) {
                Some((option, value)) => (option, Some(value.to_owned())),
                None => (word.as_str(), None),
            };
            let mut value = || value.clone().or_else(|| words.next().cloned()).unwrap_or_default();
            match option {
                "-b" | "--bootstrap-server" | "--brokers" => {
                    connection.brokers.bootstrap_server = value().split(',').map(str::to_owned).collect();
                }
                "--client-config" | "--command-config" => connection.brokers.client_config = Some(value().into()),
                "-X" => connection.brokers.property.push(value()),
                "-c" | "--config" => {
                    connection.config =
                        Some(PathBuf::from(value())).filter(|file| file.is_file()).or(connection.config);
                }
                _ => {}
            }
        }
        connection
    }
}

/// The positional argument at this position. The last one may take all further words.
fn positional(command: &Command, position: usize) -> Option<&Arg> {
    let takes_more = |argument: &&Arg| argument.get_num_args().is_some_and(|range| range.max_values() > 1);
    command.get_positionals().nth(position).or_else(|| command.get_positionals().last().filter(takes_more))
}

/// The option that this word is, if the next word is its value.
fn option_with_value<'a>(command: &'a Command, word: &str) -> Option<&'a Arg> {
    let is_meant = |argument: &&Arg| match word.strip_prefix("--") {
        Some(long) => argument.get_long_and_visible_aliases().is_some_and(|names| names.contains(&long)),
        None => word.strip_prefix('-').is_some_and(|short| {
            short.chars().count() == 1 && argument.get_short().is_some_and(|letter| short.starts_with(letter))
        }),
    };
    command.get_arguments().find(is_meant).filter(|argument| argument.get_action().takes_values())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> Line {
        Line::of(&text.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn names_are_offered_where_an_argument_takes_them() {
        let program = crate::command_line::command();
        for (text, expected) in [
            ("chronik-server topic describe ", Some(Names::Topics)),
            ("chronik-server topic describe a b", Some(Names::Topics)),
            ("chronik-server topic describe -b host:9092 o", Some(Names::Topics)),
            ("chronik-server topic delete -o ", None),
            ("chronik-server topic delete --y", None),
            ("chronik-server topic create ", None),
            ("chronik-server topic set ", Some(Names::Topics)),
            ("chronik-server group reset ", Some(Names::Groups)),
            ("chronik-server group reset billing --topic ", Some(Names::Topics)),
            ("chronik-server group reset billing --to ", None),
            ("chronik-server group reset billing ", None),
            ("chronik-server topics describe ", Some(Names::Topics)),
            ("chronik-server produce ", Some(Names::Topics)),
            ("chronik-server produce orders ", None),
            ("chronik-server consume orders ", Some(Names::Topics)),
            ("chronik-server consume orders --group ", Some(Names::Groups)),
            ("chronik-server bench consume --topic ", Some(Names::Topics)),
            ("chronik-server cluster move --topic ", Some(Names::Topics)),
            ("chronik-server setting set --group ", Some(Names::Groups)),
            ("chronik-server link promote orders ", Some(Names::Topics)),
            ("chronik-server link status --link ", None),
            ("chronik-server topic ", None),
            ("chronik-server ", None),
        ] {
            assert_eq!(line(text).wanted(&program), expected, "{text}");
        }
    }

    #[test]
    fn the_options_of_the_line_say_where_to_ask() {
        let connection =
            line("chronik-server topic describe -b host : 9092,b : 1 --client-config=f -X a = b ").connection();
        assert_eq!(connection.brokers.bootstrap_server, ["host:9092", "b:1"]);
        assert_eq!(connection.brokers.client_config, Some(PathBuf::from("f")));
        assert_eq!(connection.brokers.property, ["a=b"]);
    }
}
