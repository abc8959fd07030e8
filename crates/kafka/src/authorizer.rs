//! Checks requests against the ACLs in the metadata (ADR 0035). `chronik_state::access::acl` takes the decisions.
//!
//! A handler checks a name before it looks the name up, so that a denied client cannot tell whether the resource exists.

mod denials;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use chronik_controller::messages::Origin;
use chronik_controller::metadata::Metadata;
use chronik_runtime::config::Config;
use chronik_runtime::live::{LiveConfig, LiveSettings};
use chronik_state::access::acl::{AclSettings, Client, Explanation, ResourceType, Verdict};
use chronik_state::access::{Groups, Principal};
use chronik_state::ids::TopicId;
use chronik_state::metadata::{Image, Topic};
use chronik_wire::ErrorCode;

use crate::audit::Audit;
use crate::context::{Caller, ConnectionContext};
use crate::errors::BadRequest;
pub(crate) use chronik_state::access::acl::{Operation, Resource};
use denials::Denials;

/// Stands for the authorized operations if the client did not ask for them.
pub(crate) const NOT_ASKED: i32 = i32::MIN;
/// How long a request waits for the first metadata of a node that has just started.
const METADATA_WAIT: Duration = Duration::from_secs(3);

/// Decides whether a principal may run an operation on a resource, and reports denials.
pub struct Authorizer {
    live: Arc<LiveConfig>,
    metadata: Arc<Metadata>,
    audit: Arc<Audit>,
    /// The configuration enables or disables ACLs, whatever the cluster has stored.
    is_configured: bool,
    denials: Denials,
}

/// The rights of a caller. Each check applies the newest ACLs; one that succeeds takes no lock.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    authorizer: &'a Authorizer,
    /// None if nothing is checked: ACLs are disabled, or the caller is a node.
    client: Option<Client<'a>>,
    connection: Option<&'a ConnectionContext>,
}

/// The inputs of a principal's checks. While they are equal, so are the verdicts and the metadata.
pub(crate) struct AccessVersion {
    /// Both are immutable, and no successor can get the address of a value to which a `Weak` still points.
    image: Weak<Image>,
    settings: Weak<LiveSettings>,
    /// None if nothing is checked.
    address: Option<IpAddr>,
    /// They change with a new token, and a fetch session can continue on another connection of its user.
    groups: Option<Groups>,
    /// The setting `allow_everyone_if_no_acl_found` of a forwarding node.
    forwarder_allows: Option<bool>,
}

impl AccessVersion {
    pub(crate) fn of(access: Access<'_>) -> Self {
        let forwarder = access.connection.and_then(|connection| connection.forwarder_acl.as_ref());
        AccessVersion {
            image: Arc::downgrade(&access.authorizer.metadata.image()),
            settings: Arc::downgrade(&access.authorizer.live.load()),
            address: access.client.map(|client| client.address),
            groups: access.client.map(|client| client.groups.clone()),
            forwarder_allows: forwarder.map(|acl| acl.allow_everyone_if_no_acl_found),
        }
    }
}

impl PartialEq for AccessVersion {
    fn eq(&self, other: &Self) -> bool {
        self.image.ptr_eq(&other.image)
            && self.settings.ptr_eq(&other.settings)
            && self.groups == other.groups
            && (self.address, self.forwarder_allows) == (other.address, other.forwarder_allows)
    }
}

impl Authorizer {
    /// Creates an authorizer that finds the ACLs in `metadata`, and the super users in `live`.
    pub fn new(config: &Config, live: &Arc<LiveConfig>, metadata: &Arc<Metadata>, audit: &Arc<Audit>) -> Self {
        Authorizer {
            live: Arc::clone(live),
            metadata: Arc::clone(metadata),
            audit: Arc::clone(audit),
            is_configured: config.acl.enabled || config.security.ignores_stored_acls,
            denials: Denials::default(),
        }
    }

    /// Returns the rights of the caller on `connection`.
    pub fn access<'a>(&'a self, connection: &'a ConnectionContext) -> Access<'a> {
        let client = match &connection.caller {
            Caller::Client(principal) if self.is_enabled() || connection.forwarder_acl.is_some() => {
                Some(self.client(principal, connection.peer.ip()))
            }
            _ => None,
        };
        Access { authorizer: self, client, connection: Some(connection) }
    }

    /// Returns the number of denials on resources of this type.
    pub fn denial_count(&self, resource_type: ResourceType) -> u64 {
        self.denials.count(resource_type)
    }

    /// Checks an operation of the caller on `connection`. Logs and counts a denial.
    pub(crate) fn may(&self, connection: &ConnectionContext, operation: Operation, resource: Resource<'_>) -> bool {
        self.access(connection).check(operation, resource).is_ok()
    }

    /// Checks an operation of a caller without a Kafka connection. Logs and counts a denial.
    pub fn principal_may(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let client = self.is_enabled().then(|| self.client(principal, address));
        Access { authorizer: self, client, connection: None }.check(operation, resource).is_ok()
    }

    /// Like [`Authorizer::principal_may`] without a log line or a count.
    pub fn allows_principal(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let client = self.is_enabled().then(|| self.client(principal, address));
        Access { authorizer: self, client, connection: None }.allows(operation, resource)
    }

    /// Returns the origin with which another node serves a request of this client.
    pub fn origin(&self, principal: &Principal, peer: SocketAddr) -> Origin {
        let groups = self.client(principal, peer.ip()).groups;
        Origin {
            groups: groups.names().map(str::to_owned).collect(),
            has_unknown_groups: *groups == Groups::Unknown,
            is_node: false,
            user: Some(principal.name().to_owned()),
            address: peer.to_string(),
            enforces_acls: self.is_enforced() && !self.is_super_user(principal),
            allow_everyone_if_no_acl_found: self.live.load().acl.allow_everyone_if_no_acl_found,
        }
    }

    /// Tells whether this node checks requests, by its configuration or because of [`Authorizer::follow_stored_acls`].
    pub(crate) fn is_enabled(&self) -> bool {
        self.live.checks_acls()
    }

    /// Tells whether this node refuses the requests that the ACLs do not allow.
    pub fn is_enforced(&self) -> bool {
        self.is_enabled() && !self.live.load().acl.log_only
    }

    /// Returns the reason why this node would allow or deny an operation of a client. Nothing is logged or counted.
    pub fn explain(&self, client: Client<'_>, operation: Operation, resource: Resource<'_>) -> Explanation {
        let settings = AclSettings { enabled: self.is_enabled(), ..self.live.load().acl.clone() };
        let image = self.metadata.image();
        settings.explain(
            image.acls(),
            Client { groups: image.groups_in_force(client.groups), ..client },
            operation,
            resource,
        )
    }

    fn client<'a>(&self, principal: &'a Principal, address: IpAddr) -> Client<'a> {
        let groups = match principal.groups() {
            none @ Groups::None => none,
            groups => self.metadata.borrow_image().groups_in_force(groups),
        };
        Client { principal: principal.as_str(), groups, address }
    }

    pub(crate) fn super_user_names(&self) -> Vec<String> {
        let live = self.live.load();
        live.acl.super_users.iter().filter_map(|name| name.strip_prefix("User:")).map(str::to_owned).collect()
    }

    pub(crate) fn is_super_user(&self, principal: &Principal) -> bool {
        self.live.load().acl.super_users.contains(principal.as_str())
    }

    /// Holds back a request while the ACLs of this node may be out of date. Clients retry after a closed connection, but give up
    /// after an authorization error. Only the follower of a configured leader accepts connections in that state.
    pub(crate) async fn until_current(&self, connection: &ConnectionContext) -> Result<(), BadRequest> {
        let is_checked =
            |principal| connection.forwarder_acl.is_some() || (self.is_enforced() && !self.is_super_user(principal));
        match &connection.caller {
            Caller::Client(principal) if !self.metadata.is_current() && is_checked(principal) => {
                let current = Box::pin(tokio::time::timeout(METADATA_WAIT, self.metadata.until_current()));
                current.await.map_err(|_| BadRequest::StaleAcls)
            }
            _ => Ok(()),
        }
    }

    /// Enables ACLs on a node whose configuration says nothing about them, if the cluster has some. Call it before `image` is
    /// published. Deleting the last ACL does not open a running node.
    pub fn follow_stored_acls(&self, image: &Image) {
        let (has_acls, is_current) = (!image.acls().is_empty(), self.metadata.is_current());
        if self.is_configured || has_acls == self.is_enabled() || (is_current && !has_acls) {
            return;
        }
        self.live.switch_acls(has_acls);
        if has_acls {
            tracing::warn!(
                "the cluster has ACLs, so this node enforces them, although its configuration does not enable them"
            );
        }
    }
}

impl<'a> Access<'a> {
    /// Returns the caller's principal if its requests are checked.
    pub(crate) fn principal(&self) -> Option<&'a str> {
        self.client.map(|client| client.principal)
    }

    /// Fails with Kafka's error for the type of the resource. Logs and counts a denial.
    #[inline]
    pub(crate) fn check(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        let Some(client) = self.client else { return Ok(()) };
        match self.verdict(operation, resource) {
            Verdict::Allowed => Ok(()),
            verdict => self.deny(client, operation, resource, verdict),
        }
    }

    /// Like [`Access::check`] without a log line or a count. Use it to filter what the client did not name.
    pub(crate) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.verdict(operation, resource) == Verdict::Allowed || self.only_logs()
    }

    /// Tells whether the client may learn that the topic exists.
    pub(crate) fn sees_topic(&self, name: &str) -> bool {
        self.allows(Operation::Describe, Resource::Topic(name))
    }

    /// Like [`Access::check`], but the right `on_cluster` suffices too.
    pub(crate) fn check_unless_on_cluster(
        &self,
        on_cluster: Operation,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), ErrorCode> {
        match self.verdict(on_cluster, Resource::Cluster) {
            Verdict::Allowed => Ok(()),
            _ => self.check(operation, resource),
        }
    }

    pub(crate) fn check_create_topic(&self, name: &str) -> Result<(), ErrorCode> {
        self.check_unless_on_cluster(Operation::Create, Operation::Create, Resource::Topic(name))
    }

    /// Fails unless the client may describe all these topics.
    pub(crate) fn check_describe_topics<'n>(&self, names: impl IntoIterator<Item = &'n str>) -> Result<(), ErrorCode> {
        let mut names = names.into_iter().take_while(|_| self.client.is_some());
        names.try_for_each(|name| self.check(Operation::Describe, Resource::Topic(name)))
    }

    /// A producer gets an id if it may write to any topic (KIP-679).
    pub(crate) fn check_idempotent_write(&self) -> Result<(), ErrorCode> {
        let Authorizer { live, metadata, .. } = self.authorizer;
        match self.client.is_none_or(|client| live.load().acl.may_write_any_topic(metadata.image().acls(), client)) {
            true => Ok(()),
            false => self.check(Operation::IdempotentWrite, Resource::Cluster),
        }
    }

    /// Checks the operation, then finds the topic.
    pub fn topic<'i>(&self, operation: Operation, image: &'i Image, name: &str) -> Result<&'i Arc<Topic>, ErrorCode> {
        self.check(operation, Resource::Topic(name))?;
        image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Finds the topic, then checks the operation on its name.
    pub fn topic_by_id<'i>(
        &self,
        operation: Operation,
        image: &'i Image,
        id: TopicId,
    ) -> Result<&'i Arc<Topic>, ErrorCode> {
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
        self.check(operation, Resource::Topic(&topic.name)).map(|()| topic)
    }

    /// Removes the topics on which the operation is denied, and returns them.
    pub(crate) fn take_denied<T>(&self, operation: Operation, topics: &mut Vec<T>, name: fn(&T) -> &str) -> Vec<T> {
        topics.extract_if(.., |topic| self.check(operation, Resource::Topic(name(topic))).is_err()).collect()
    }

    /// Returns the authorized operations, one bit each (KIP-430). For the cluster that takes the right to describe it.
    pub(crate) fn operations(&self, resource: Resource<'_>) -> i32 {
        if resource == Resource::Cluster && !self.allows(Operation::Describe, resource) {
            return 0;
        }
        let allowed =
            resource.resource_type().operations().iter().filter(|operation| self.allows(**operation, resource));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    fn verdict(&self, operation: Operation, resource: Resource<'_>) -> Verdict {
        let Some(client) = self.client else { return Verdict::Allowed };
        let (live, metadata) = (self.authorizer.live.load(), &self.authorizer.metadata);
        if !metadata.is_current() && !live.acl.super_users.contains(client.principal) {
            return Verdict::NotAllowed;
        }
        let image = metadata.borrow_image();
        let evaluate = |acl: &AclSettings| acl.evaluate(image.acls(), client, operation, resource);
        let Some(connection) = self.connection else { return evaluate(&live.acl) };
        match connection.forwarder_acl.as_deref().map(evaluate) {
            Some(verdict) if verdict != Verdict::Allowed || !self.authorizer.is_enforced() => verdict,
            _ => connection.last_grant.evaluate((&live, &image), client, operation, resource),
        }
    }

    fn only_logs(&self) -> bool {
        self.authorizer.live.load().acl.log_only
            && self.connection.is_none_or(|connection| connection.forwarder_acl.is_none())
    }

    #[cold]
    fn deny(
        &self,
        client: Client<'_>,
        operation: Operation,
        resource: Resource<'_>,
        verdict: Verdict,
    ) -> Result<(), ErrorCode> {
        let is_served = self.only_logs();
        self.authorizer.audit.denial(client, (operation, resource), verdict, is_served);
        denials::Denial { client, operation, resource, verdict, is_served }.report(self.authorizer);
        if is_served {
            return Ok(());
        }
        let error = match resource {
            Resource::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Resource::Topic(_) => ErrorCode::TopicAuthorizationFailed,
            Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Resource::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
            Resource::User(_) => ErrorCode::DelegationTokenAuthorizationFailed,
        };
        self.connection.into_iter().for_each(|connection| connection.note_error(error));
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::access::acl::{Acl, PatternType, Permission};
    use chronik_state::metadata::Decision;
    use chronik_state::metadata::record::Record;

    use super::*;
    use chronik_controller::testing::MetadataFixture;

    #[test]
    fn stored_acls_enable_the_authorizer_and_denials_are_counted() {
        let data_dir = tempfile::tempdir().unwrap();
        let fixture = MetadataFixture::open(data_dir.path());
        let MetadataFixture { config, live, metadata, .. } = &fixture;
        let authorizer = Authorizer::new(config, live, metadata, &Arc::default());
        let may_write = |user| {
            authorizer.principal_may(
                &Principal::user(user),
                [10, 0, 0, 1].into(),
                Operation::Write,
                Resource::Topic("t"),
            )
        };
        assert!(may_write("bob"));
        let acl = Acl {
            principal: "User:alice".to_owned(),
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            name: "t".to_owned(),
            host: "10.0.0.1".to_owned(),
            operation: Operation::Write,
            permission: Permission::Allow,
        };
        fixture.run(async |reactor| {
            let store = metadata.submit(reactor, |_| Decision { records: vec![Record::Acl(acl.clone())], reply: () });
            store.await.unwrap();
        });
        authorizer.follow_stored_acls(&metadata.image());
        assert_eq!([may_write("alice"), may_write("bob")], [true, false]);
        assert_eq!(authorizer.denial_count(ResourceType::Topic), 1);
    }
}
