//! `link`: shows the links between clusters, and changes their mirrors.

pub(crate) mod arguments;
mod change;
mod check;
mod expiry;
mod failover;
mod full_teams;
mod loss;
mod pause;
mod promote;
mod remarks;
mod resync;
mod reverse;
mod selection;
mod source;
mod status;
mod tables;
mod unwritable;
mod verify;

use crate::arguments::OldFlags;
use crate::exit::Exit;
use arguments::LinkCommand;

pub(crate) fn run(command: &LinkCommand, old: &OldFlags) -> Exit {
    match command {
        LinkCommand::Status(arguments) => {
            arguments.connection.run(old, async |session| status::run(arguments, &session.cluster).await)
        }
        LinkCommand::Pause(arguments) => {
            arguments.connection.run(old, async |session| pause::pause(arguments, &session.cluster).await)
        }
        LinkCommand::Resume(arguments) => {
            arguments.connection.run(old, async |session| pause::resume(arguments, &session.cluster).await)
        }
        LinkCommand::Promote(arguments) => {
            arguments.change.connection.run(old, async |session| promote::run(arguments, &session.cluster).await)
        }
        LinkCommand::Failover(arguments) => {
            arguments.connection.run(old, async |session| failover::run(arguments, &session.cluster).await)
        }
        LinkCommand::Resync(arguments) => {
            arguments.connection.run(old, async |session| resync::run(arguments, &session.cluster).await)
        }
        LinkCommand::Reverse(arguments) => reverse::run(arguments, old),
        LinkCommand::Check(arguments) => check::run(arguments, old),
        LinkCommand::Verify(arguments) => verify::run(arguments, old),
    }
}
