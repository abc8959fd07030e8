//! `table`: shows, rebuilds, resumes and deletes the Iceberg tables of topics, through the HTTP API of a node.

pub(crate) mod arguments;
mod change;
mod requests;
mod show;

use self::arguments::TableCommand;
use self::change::Change;
use crate::arguments::OldFlags;
use crate::exit::Exit;

pub(crate) fn run(command: &TableCommand, old: &OldFlags) -> Exit {
    let common = command.common();
    common.http.run(&common.connection, old, async |client| match command {
        TableCommand::List(_) => show::list(&client, common.output.output).await,
        TableCommand::Describe(arguments) => show::describe(&client, arguments).await,
        TableCommand::Rebuild(remove) => Change::Rebuild.run(&client, &remove.change, remove.yes).await,
        TableCommand::Resume(arguments) => Change::Resume.run(&client, arguments, true).await,
        TableCommand::Delete(remove) => Change::Delete.run(&client, &remove.change, remove.yes).await,
    })
}
