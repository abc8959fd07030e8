//! Reads and writes users, ACLs and quotas. A restore adds to those of the cluster, and replaces none.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use chronik_client::messages::create_acls_request::AclCreation;
use chronik_client::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest, DescribeUserScramCredentialsRequest,
};
use chronik_client::stored_users::{StoredCredential, StoredUsers};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_operations::acls::VERSIONS as ACLS;
use chronik_operations::if_served;
use chronik_operations::quotas::{VERSIONS as QUOTAS, read_quotas};
use chronik_tier::backup::{Acl, Contents, Credential, Quota};
use chronik_units::text::counted;

use super::requests::check;
use crate::error::Error;
use crate::progress::Observer;

const ITEMS_PER_REQUEST: usize = 500;
const USERS: Versions = Versions::new(0, 0);

pub(super) async fn read_users(cluster: &Cluster) -> Result<Vec<Credential>, Error> {
    let request = message!(DescribeUserScramCredentialsRequest {
        users: None,
        unknown_tagged_fields: StoredUsers::default().to_fields()
    });
    let Some(response) = if_served(cluster.ask(To::Any, &request, USERS, |_| 0).await)? else { return Ok(Vec::new()) };
    check("export the users", response.error_code, response.error_message.as_deref())?;
    let users = StoredUsers::from_fields(&response.unknown_tagged_fields)
        .or(response.results.is_empty().then(Default::default));
    let saved = |StoredCredential { user, mechanism, iterations, salt, stored_key, server_key, is_super_user }| {
        Credential { user, mechanism, iterations, salt, stored_key, server_key, is_super_user }
    };
    Ok(users.ok_or(Error::CredentialsRefused)?.credentials.into_iter().map(saved).collect())
}

pub(super) async fn restore_users(cluster: &Cluster, saved: &[Credential]) -> Result<(), Error> {
    // The credentials of a user travel together, because the cluster leaves an existing user alone.
    for users in saved.chunk_by(|a, b| a.user == b.user).collect::<Vec<_>>().chunks(ITEMS_PER_REQUEST) {
        import_users(cluster, users.concat().iter().map(stored).collect()).await?;
    }
    Ok(())
}

pub(super) fn stored(saved: &Credential) -> StoredCredential {
    let Credential { user, mechanism, iterations, salt, stored_key, server_key, .. } = saved.clone();
    StoredCredential { user, mechanism, iterations, salt, stored_key, server_key, is_super_user: None }
}

/// Returns the saved users that the cluster lacks.
pub(super) async fn missing_users<'a>(cluster: &Cluster, saved: &'a [Credential]) -> Result<Vec<&'a str>, Error> {
    let (live, saved) = (user_names(cluster).await?, saved.iter().map(|credential| credential.user.as_str()));
    Ok(Vec::from_iter(BTreeSet::from_iter(saved.filter(|user| !live.contains(*user)))))
}

async fn user_names(cluster: &Cluster) -> Result<BTreeSet<String>, Error> {
    let request = message!(DescribeUserScramCredentialsRequest { users: None });
    let response = cluster.ask(To::Any, &request, USERS, |_| 0).await?;
    check("list the users", response.error_code, response.error_message.as_deref())?;
    Ok(response.results.iter().map(|found| found.user.to_string()).collect())
}

/// An import of no user needs the same rights, and changes nothing.
pub(super) async fn check_users(cluster: &Cluster) -> Result<(), Error> {
    import_users(cluster, Vec::new()).await.map(drop)
}

/// Returns the `saved` users that the cluster knows only from its configuration, which gives them a password or all rights.
/// Each comes with whether it is a super user.
pub(super) async fn configured_users<'a>(
    cluster: &Cluster,
    saved: &'a [Credential],
) -> Result<BTreeMap<&'a str, Option<bool>>, Error> {
    let configured = import_users(cluster, Vec::new()).await?;
    if !saved.iter().any(|credential| configured.contains_key(&credential.user)) {
        return Ok(BTreeMap::new());
    }
    let missing = missing_users(cluster, saved).await?.into_iter();
    Ok(missing.filter_map(|user| Some((user, *configured.get(user)?))).collect())
}

/// Returns the users in the response, with whether each is a super user.
async fn import_users(
    cluster: &Cluster,
    credentials: Vec<StoredCredential>,
) -> Result<BTreeMap<String, Option<bool>>, Error> {
    let unknown_tagged_fields = StoredUsers { credentials }.to_fields();
    let request = message!(AlterUserScramCredentialsRequest { unknown_tagged_fields });
    let response = cluster.ask(To::Any, &request, USERS, |_| 0).await?;
    // There is no result from a broker that ignores the field, or that denies the whole API.
    let result = response.results.first().ok_or(Error::CredentialsRefused)?;
    check("restore the users", result.error_code, result.error_message.as_deref())?;
    let named = StoredUsers::from_fields(&response.unknown_tagged_fields).unwrap_or_default();
    Ok(named.credentials.into_iter().map(|credential| (credential.user, credential.is_super_user)).collect())
}

pub(super) async fn restore_acls(cluster: &Cluster, saved: &Contents, observer: &dyn Observer) -> Result<(), Error> {
    let creation = |acl: &Acl| {
        message!(AclCreation {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name.as_str().into(),
            resource_pattern_type: acl.pattern_type,
            principal: acl.principal.as_str().into(),
            host: acl.host.as_str().into(),
            operation: acl.operation,
            permission_type: acl.permission_type,
        })
    };
    let mut creations: Vec<_> = saved.acls.iter().map(creation).collect();
    // Denials (2) before permissions (3), so that an interrupted restore allows no more than a complete one.
    creations.sort_by_key(|creation| creation.permission_type);
    for creations in creations.chunks(ITEMS_PER_REQUEST) {
        let request = message!(CreateAclsRequest { creations: creations.to_vec() });
        for result in cluster.ask(To::Any, &request, ACLS, |_| 0).await?.results {
            if result.error_code == ErrorCode::SecurityDisabled.code() && saved.acl_mode.is_unenforced() {
                warn_of_unenforced(saved.acls.len(), observer);
                return Ok(());
            }
            check("restore the ACLs", result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

pub(super) fn warn_of_unenforced(count: usize, observer: &dyn Observer) {
    observer.remark(&format!(
        "warning: the restore leaves out {} that the saved cluster did not enforce, because this one has ACLs disabled. Add \
         the needed ones when you enable ACLs",
        counted(count, "ACL")
    ));
}

pub(super) async fn check_quotas(cluster: &Cluster, saved: &[Quota]) -> Result<(), Error> {
    add_quotas(cluster, saved, true).await.map(drop)
}

pub(super) async fn restore_quotas(cluster: &Cluster, saved: &[Quota], observer: &dyn Observer) -> Result<(), Error> {
    let kept = add_quotas(cluster, saved, false).await?;
    if kept > 0 {
        let quotas = counted(kept, "quota");
        observer.remark(&format!("warning: the cluster keeps another value than the saved one for {quotas}"));
    }
    Ok(())
}

/// Returns the number of quotas that keep another value.
async fn add_quotas(cluster: &Cluster, saved: &[Quota], validate_only: bool) -> Result<usize, Error> {
    let existing: BTreeMap<_, _> =
        read_quotas(cluster).await?.into_iter().map(|quota| (quota.entity, quota.values)).collect();
    let (mut missing, mut changed) = (saved.to_vec(), 0);
    for Quota { entity, values } in &mut missing {
        let Some(found) = existing.get(&*entity) else { continue };
        changed += values.iter().filter(|(key, value)| found.get(*key).is_some_and(|kept| kept != *value)).count();
        values.retain(|key, _| !found.contains_key(key));
    }
    let entries = missing.iter().filter(|quota| !quota.values.is_empty()).map(|quota| {
        let entity = quota.entity.iter().map(|(kind, name)| {
            message!(EntityData { entity_type: kind.as_str().into(), entity_name: name.as_deref().map(Into::into) })
        });
        let ops = quota.values.iter().map(|(key, value)| message!(OpData { key: key.as_str().into(), value: *value }));
        message!(EntryData { entity: entity.collect(), ops: ops.collect() })
    });
    for entries in entries.collect::<Vec<_>>().chunks(ITEMS_PER_REQUEST) {
        let request = message!(AlterClientQuotasRequest { entries: entries.to_vec(), validate_only });
        for result in cluster.ask(To::Any, &request, QUOTAS, |_| 0).await?.entries {
            check("restore the quotas", result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(changed)
}
