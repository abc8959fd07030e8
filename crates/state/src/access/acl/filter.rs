//! The filters of DescribeAcls and DeleteAcls.

use alloc::vec::Vec;

use super::{Acl, Acls, Operation, PatternType, Permission, ResourceType, WILDCARD};

/// Selects ACLs. An absent field matches everything; `User:*`, `*` and `All` match only themselves.
#[derive(Debug, Clone, Copy, Default)]
pub struct AclFilter<'a> {
    pub resource_type: Option<ResourceType>,
    pub name: Option<&'a str>,
    pub name_match: NameMatch,
    pub principal: Option<&'a str>,
    pub host: Option<&'a str>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

/// How the name in a filter is compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NameMatch {
    /// The ACL has this name, as a literal or as a prefix. Kafka's `ANY`.
    #[default]
    Equal,
    /// The ACL has this name and this pattern type.
    Typed(PatternType),
    /// The ACL applies to a resource with this name. Kafka's `MATCH`.
    Applies,
}

impl AclFilter<'_> {
    /// The number of `ANY` in all enumerations of a request.
    pub const ANY: i8 = 1;

    pub fn matches(&self, acl: &Acl) -> bool {
        let name = self.name.unwrap_or(&acl.name);
        let has_name = match (self.name_match, acl.pattern_type) {
            (NameMatch::Equal, _) => name == acl.name,
            (NameMatch::Typed(wanted), found) => wanted == found && name == acl.name,
            (NameMatch::Applies, PatternType::Literal) => name == acl.name || acl.name == WILDCARD,
            (NameMatch::Applies, PatternType::Prefixed) => name.starts_with(&acl.name),
        };
        has_name
            && self.resource_type.is_none_or(|wanted| wanted == acl.resource_type)
            && self.principal.is_none_or(|wanted| wanted == acl.principal)
            && self.host.is_none_or(|wanted| wanted == acl.host)
            && self.operation.is_none_or(|wanted| wanted == acl.operation)
            && self.permission.is_none_or(|wanted| wanted == acl.permission)
    }
}

impl NameMatch {
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            AclFilter::ANY => Some(NameMatch::Equal),
            2 => Some(NameMatch::Applies),
            _ => PatternType::from_code(code).map(NameMatch::Typed),
        }
    }
}

impl Acls {
    /// Returns the ACLs that match `filter`.
    pub fn select<'a>(&'a self, filter: &AclFilter<'a>) -> Vec<&'a Acl> {
        let matches = |acl: &&Acl| filter.matches(acl);
        match (filter.resource_type, filter.name_match, filter.name, filter.principal) {
            (Some(resource_type), NameMatch::Typed(pattern_type), Some(name), _) => {
                let entries = self.named(resource_type, pattern_type, name);
                entries.into_iter().flat_map(|entries| entries.iter()).filter(matches).collect()
            }
            (.., Some(principal)) => self.of_principal(principal).filter(matches).collect(),
            _ => self.iter().filter(matches).collect(),
        }
    }
}
