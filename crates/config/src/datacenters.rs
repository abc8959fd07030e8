//! Reads and checks `[cluster.datacenters]`.

use chronik_state::metadata::sites::Site;

use crate::one_leader;
use crate::problem::{Code, Problem};
use crate::schema::datacenters::{LOCAL, REMOTES, REPLICATION_MODE, TABLE};
use crate::schema::{Key, VOTERS};
use crate::settings::{Settings, invalid, place_of, text};
use crate::value::Value;

/// The advice for `links`, and for the mode that has them.
pub(crate) const WITHOUT_LINKS: &str = "links between separate clusters are not supported. For one cluster over three or \
    more sites, use `replication_mode = \"sync\"` without `links` (docs/operate/sites.md). To copy a cluster: \
    chronik-server backup";

const KEYS: [&Key; 3] = [&LOCAL, &REMOTES, &REPLICATION_MODE];

/// Returns whether the node belongs to one cluster that spans several sites.
pub(crate) fn is_synchronous(settings: &Settings) -> bool {
    text(settings, &REPLICATION_MODE).is_some_and(|mode| mode == "sync")
}

/// Returns the site of the node; none if it has none, or a problem was reported.
pub(crate) fn site(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Site> {
    // A key whose value could not be read is not missing.
    if problems.iter().any(|problem| problem.what.contains(&format!("`{TABLE}."))) {
        return None;
    }
    let first = KEYS.into_iter().find(|key| settings.entry(key).value.is_some())?;
    checked(settings, first).map_err(|problem| problems.push(*problem)).ok()
}

fn checked(settings: &Settings, first: &Key) -> Result<Site, Box<Problem>> {
    let error = |code, key: &Key, what: &str| {
        Problem::error(code, what.to_owned())
            .at(place_of(&settings.entry(key).origin, &text(settings, key).unwrap_or_default()))
    };
    if text(settings, &REPLICATION_MODE).is_some() && !is_synchronous(settings) {
        let what = "`replication_mode = \"async\"` is not supported";
        return Err(error(Code::Contradiction, &REPLICATION_MODE, what).fix(WITHOUT_LINKS).into());
    }
    if one_leader::is_configured(settings) {
        return Err(error(
            Code::Contradiction,
            first,
            "[cluster.datacenters] does not work with one configured leader",
        )
        .why("sites need elections and quorum commit: no other site could take over from a configured leader")
        .fix("list the nodes in [[peers]] in the place of `followers` and `receiver`, or remove [cluster.datacenters]")
        .into());
    }
    if let Some(missing) = KEYS.into_iter().find(|key| settings.entry(key).value.is_none()) {
        return Err(error(Code::Missing, first, &format!("[cluster.datacenters] needs `{}`", missing.name))
            .fix("set all three keys, for example local = \"a\", remotes = [\"b\", \"c\"] and replication_mode = \"sync\"")
            .into());
    }
    let site = names(settings)?;
    if site.remotes.contains(&site.local) {
        return Err(error(Code::Contradiction, &REMOTES, &format!("`remotes` lists {}, which is `local`", site.local))
            .why("`remotes` are the other sites, so the list differs from site to site")
            .fix(format!("remove {} from `remotes`, or correct `local`", site.local))
            .into());
    }
    if site.remotes.len() < 2 {
        return Err(error(Code::Contradiction, &REMOTES, "`replication_mode = \"sync\"` needs at least three sites")
            .why("of two sites, one has at least half of the voters and replicas, and its loss would stop the cluster")
            .fix("add a third site, for which one node is enough. To spread replicas over two places without that promise, use `rack`")
            .into());
    }
    if settings.integer(&VOTERS) < 3 {
        return Err(error(Code::Contradiction, &VOTERS, "a cluster with sites needs at least 3 `voters`")
            .why("with fewer voters, the loss of one site leaves no majority of the metadata")
            .fix("set `voters` in [raft] to 3 or 5, or remove the key")
            .into());
    }
    Ok(site)
}

fn names(settings: &Settings) -> Result<Site, Box<Problem>> {
    let local = settings.text(&LOCAL).to_owned();
    let Some(Value::Names(remotes)) = &settings.entry(&REMOTES).value else {
        unreachable!("the caller has checked it")
    };
    for (key, name) in remotes.iter().map(|name| (&REMOTES, name)).chain([(&LOCAL, &local)]) {
        if !Site::is_name(name) {
            let problem = invalid(settings, key, &format!("{name:?} cannot be the name of a site"));
            return Err(problem.fix("use 1 to 63 letters, digits, `-`, `_` and `.`").into());
        }
    }
    if let Some(twice) = remotes.iter().find(|name| remotes.iter().filter(|other| other == name).count() > 1) {
        return Err(invalid(settings, &REMOTES, &format!("{twice} is listed twice"))
            .fix("list each other site once")
            .into());
    }
    Ok(Site { local, remotes: remotes.iter().cloned().collect() })
}
