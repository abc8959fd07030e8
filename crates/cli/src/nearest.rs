//! The error for a topic that does not exist, with the name that may have been meant.

use chronik_client::{Cluster, Topics};
use chronik_config::{Code, Problem};
use chronik_units::suggest::closest;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

/// Says that there is no topic `name`, and `why` that ends the command; empty if it is plain.
pub(crate) async fn unknown_topic(cluster: &Cluster, name: &str, why: &str) -> Failure {
    let known = cluster.metadata(Topics::All).await.map(|metadata| metadata.topics).unwrap_or_default();
    let nearest = closest(name, known.keys().map(String::as_str));
    let what = match why {
        "" => format!("topic `{}` does not exist", escaped(name)),
        why => format!("topic `{}` does not exist, {why}", escaped(name)),
    };
    let create = format!("create it: chronik-server topic create {}", escaped(name));
    let fix = match nearest {
        Some(nearest) => format!("did you mean `{}`? otherwise {create}", escaped(nearest)),
        None => create,
    };
    Failure::new(Problem::error(Code::NoTopic, what).fix(fix), Exit::NotFound)
}
