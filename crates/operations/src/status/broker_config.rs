//! The figures and failures that a node reports as broker configs, which it returns only by name.

use super::speaker::Speaker;
use crate::configs::{BROKER, request};

/// Returns the values of the configs that the node has; none if it does not answer, or denies the request.
pub(super) async fn ask<const N: usize>(
    speaker: &mut Speaker,
    id: i32,
    names: [&'static str; N],
) -> Option<[Option<String>; N]> {
    let response = speaker.ask(4, &request(BROKER, [id.to_string()], Some(&names))).await.ok()?;
    let configs = &response.results.first().filter(|result| result.error_code == 0)?.configs;
    Some(
        names.map(|name| {
            configs.iter().find(|config| config.name.as_str() == name)?.value.as_deref().map(str::to_owned)
        }),
    )
}
