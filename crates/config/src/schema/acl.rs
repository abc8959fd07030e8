//! The keys of `[acl]`, and Kafka's names for them.

use chronik_state::access::acl::AclSettings;

use crate::schema::{KAFKA, Key, key};
use crate::value::Kind;

pub(crate) const ENABLED: Key = Key {
    unset: "`true` if `sasl.admin_user` is set, another key of this table differs from its default, or the cluster has \
            ACLs",
    about: "Whether requests are checked against [ACLs](acls.md). If not, every client may do everything, and ACLs \
            cannot be managed.",
    ..key("acl", "enabled")
};
pub(crate) const SUPER_USERS: Key = Key {
    kind: Kind::Principals,
    unset: "only `sasl.admin_user`",
    about: "Principals that may do everything, such as `[\"User:ops\"]`. In a variable, separate them with `;`.",
    ..key("acl", "super_users")
};
pub(crate) const ALLOW_EVERYONE: Key = Key {
    default: Some("false"),
    about: "Whether every client may use a resource that has no ACL. The cluster is such a resource too.",
    ..key("acl", "allow_everyone_if_no_acl_found")
};
pub(crate) const LOG_ONLY: Key = Key {
    default: Some("false"),
    about: "Whether denied requests are served all the same. They are logged and counted, which shows the ACLs that \
            running clients lack.",
    ..key("acl", "log_only")
};
pub(crate) const KAFKA_AUTHORIZER: Key = Key {
    kind: Kind::Choice(&[AclSettings::KAFKA_AUTHORIZER]),
    unset: "`acl.enabled` applies",
    about: "Kafka's way to set `acl.enabled`.",
    ..key(KAFKA, "authorizer.class.name")
};
pub(crate) const KAFKA_SUPER_USERS: Key =
    Key { table: KAFKA, name: "super.users", about: "Kafka's name for `acl.super_users`.", ..SUPER_USERS };
pub(crate) const KAFKA_ALLOW_EVERYONE: Key = Key {
    table: KAFKA,
    name: "allow.everyone.if.no.acl.found",
    about: "Kafka's name for `acl.allow_everyone_if_no_acl_found`.",
    ..ALLOW_EVERYONE
};
