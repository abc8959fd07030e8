//! Speaks HTTP: health, metrics, and what a node knows of its cluster.
//!
//! One thread, which sleeps until somebody asks. It looks at the node through [`chronik_node::Observer`] and changes nothing.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `surface`
//! - `answers`
//! - `access`
//! - `port`, `routes`
//! - `server`

mod access;
mod answers;
mod port;
mod routes;
mod server;
mod surface;

use std::io;

pub use access::Access;
use chronik_node::Observer;
pub use port::Port;
pub use surface::Surface;
use tracing::warn;

/// Serves `ports` from here to the end of the process, on a thread of its own.
///
/// # Errors
/// If the system gives no thread.
pub fn spawn(ports: Vec<Port>, observer: Observer) -> io::Result<()> {
    let thread = std::thread::Builder::new().name("http".to_owned()).stack_size(server::STACK_BYTES);
    thread.spawn(move || {
        if let Err(error) = server::run(ports, observer) {
            // The node goes on without: it is what it is there for.
            warn!("the HTTP server stopped: {error}");
        }
    })?;
    Ok(())
}
