//! Reads and checks `[cluster.datacenters]`.

use chronik_state::metadata::sites::Site;

use crate::one_leader;
use crate::problem::{Code, Place, Problem};
use crate::schema::datacenters::{LOCAL, REMOTES, REPLICATION_MODE, TABLE};
use crate::schema::links::LINKS_TABLE;
use crate::schema::{Key, VOTERS};
use crate::settings::{Settings, invalid, place_of, text};
use crate::value::Value;

const KEYS: [&Key; 3] = [&LOCAL, &REMOTES, &REPLICATION_MODE];

/// Returns whether the node belongs to one cluster that spans several sites.
pub(crate) fn is_synchronous(settings: &Settings) -> bool {
    text(settings, &REPLICATION_MODE).is_some_and(|mode| mode == "sync")
}

/// Returns whether `key` names separate clusters. A single node can have such a key, and all nodes have the same value.
pub(crate) fn is_for_links(settings: &Settings, key: &Key) -> bool {
    key.table == TABLE && !is_synchronous(settings)
}

/// Returns the site of the node; none if its cluster does not span sites, or a problem was reported.
pub(crate) fn site(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Site> {
    // A key whose value could not be read is not missing.
    let is_about_key = |what: &str| what.contains(&format!("`{TABLE}.")) && !what.contains(LINKS_TABLE);
    if problems.iter().any(|problem| is_about_key(&problem.what)) {
        return None;
    }
    let first = KEYS.into_iter().find(|key| settings.entry(key).value.is_some());
    let place = first.map(|key| place(settings, key)).or_else(|| Some(settings.links.first()?.name.place.clone()))?;
    checked(settings, place).map_err(|problem| problems.push(*problem)).ok().filter(|_| is_synchronous(settings))
}

fn place(settings: &Settings, key: &Key) -> Place {
    place_of(&settings.entry(key).origin, &text(settings, key).unwrap_or_default())
}

/// `table` is the place for errors about the table as a whole.
fn checked(settings: &Settings, table: Place) -> Result<Site, Box<Problem>> {
    let error = |code, key: &Key, what: &str| Problem::error(code, what.to_owned()).at(place(settings, key));
    let is_asynchronous = text(settings, &REPLICATION_MODE).map_or(!settings.links.is_empty(), |mode| mode == "async");
    if one_leader::is_configured(settings) {
        let why = match is_asynchronous {
            true => "links run on a single node, or in a cluster that elects its leaders",
            false => "sites need elections and quorum commit: no other site could take over from a configured leader",
        };
        return Err(Problem::error(
            Code::Contradiction,
            "[cluster.datacenters] does not work with one configured leader",
        )
        .at(table)
        .why(why)
        .fix("list the nodes in [[peers]] in the place of `followers` and `receiver`, or remove [cluster.datacenters]")
        .into());
    }
    if let Some(missing) = KEYS.into_iter().find(|key| settings.entry(key).value.is_none()) {
        let example = match is_asynchronous {
            true => "local = \"west\", remotes = [\"east\"] and replication_mode = \"async\"",
            false => "local = \"a\", remotes = [\"b\", \"c\"] and replication_mode = \"sync\"",
        };
        return Err(Problem::error(Code::Missing, format!("[cluster.datacenters] needs `{}`", missing.name))
            .at(table)
            .fix(format!("set all three keys, for example {example}"))
            .into());
    }
    let site = names(settings)?;
    if site.remotes.contains(&site.local) {
        return Err(error(Code::Contradiction, &REMOTES, &format!("`remotes` lists {}, which is `local`", site.local))
            .why("`remotes` are the other sites, so the list differs from site to site")
            .fix(format!("remove {} from `remotes`, or correct `local`", site.local))
            .into());
    }
    if is_asynchronous && site.remotes.is_empty() {
        return Err(error(Code::Missing, &REMOTES, "`remotes` is empty")
            .fix("list the other clusters' sites, or remove [cluster.datacenters]")
            .into());
    }
    if is_asynchronous {
        return Ok(site);
    }
    if site.remotes.len() < 2 {
        return Err(error(Code::Contradiction, &REMOTES, "`replication_mode = \"sync\"` needs at least three sites")
            .why("of two sites, one has at least half of the voters and replicas, and its loss would stop the cluster")
            .fix("add a third site, for which one node is enough. To spread replicas over two places without that promise, use `rack`.\n\
                  For two separate clusters with a link between them, set `replication_mode = \"async\"`")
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
