//! The question before a change that cannot be undone.

use std::io::{BufRead, IsTerminal, Write};

use chronik_client::{Cluster, Topics};
use chronik_config::{Code, Problem};

use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

/// Names the cluster and asks on a terminal; elsewhere the change needs `--yes`. `change` completes "to …", such as
/// "delete topic `orders`".
pub(crate) async fn confirm(cluster: &Cluster, change: &str, is_confirmed: bool) -> Result<(), Failure> {
    if is_confirmed {
        return Ok(());
    }
    confirm_in(&place(cluster).await?, change).inspect(|()| cluster.restart_deadline())
}

/// The same for any place, such as "directory certs".
pub(crate) fn confirm_in(place: &str, change: &str) -> Result<(), Failure> {
    if !has_terminal() {
        let problem = Problem::error(Code::Unconfirmed, format!("to {change} in {place} needs --yes"))
            .why("it cannot be undone, and there is no terminal on which to ask")
            .fix("check that this is intended, then repeat the command with --yes");
        return Err(Failure::new(problem, Exit::Refused));
    }
    ask(&format!("{}\n{change}? It cannot be undone [y/N] ", capitalised(place)), &is_yes)
}

/// Demands that `word` is typed before a change that loses records. The caller has checked [`has_terminal`].
pub(crate) async fn confirm_by_word(cluster: &Cluster, change: &str, word: &str) -> Result<(), Failure> {
    let place = capitalised(&place(cluster).await?);
    let question = format!("{place}\n{change}? Records are lost for good. Type `{word}` to continue: ");
    ask(&question, &|answer| answer.trim() == word).inspect(|()| cluster.restart_deadline())
}

/// Returns whether a question can be shown and answered.
pub(crate) fn has_terminal() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

async fn place(cluster: &Cluster) -> Result<String, Failure> {
    let id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_else(|| "without an id".to_owned());
    Ok(format!("cluster {} at {}", escaped(&id), cluster.settings().bootstrap_servers.join(",")))
}

/// Asks on the terminal. The caller has checked [`has_terminal`].
pub(crate) fn ask(question: &str, confirms: &dyn Fn(&str) -> bool) -> Result<(), Failure> {
    let mut stderr = std::io::stderr().lock();
    let _ = write!(stderr, "{question}").and_then(|()| stderr.flush());
    let mut answer = String::new();
    let is_read = std::io::stdin().lock().read_line(&mut answer).is_ok();
    if is_read && confirms(&answer) {
        return Ok(());
    }
    Err(Failure::new(Problem::error(Code::Unconfirmed, "not confirmed; nothing was changed"), Exit::Refused))
}

fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_yes_confirms() {
        assert!(["y\n", "YES", " yes \n"].into_iter().all(is_yes));
        assert!(!["", "\n", "n", "yesterday"].into_iter().any(is_yes));
    }
}
