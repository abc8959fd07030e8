//! Compares two states of users and ACLs, and finds the access that only the first one gives.
//!
//! A restore only adds. So it undoes a revocation by adding a state that is too old, and keeps whatever an abandoned restore has added.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::exposure::{AclMode, Protection};
use super::readers::Readers;
use crate::access::acl::{Acls, Permission, Resource};

/// The stored keys of each user, one for each mechanism. They differ with the password, and also with the salt.
pub type Keys<'a> = BTreeMap<&'a str, BTreeSet<&'a [u8]>>;

/// A way in which one state gives more access than another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gain {
    /// The other state lacks the user.
    Login,
    /// The other state lacks a key of the user.
    Password,
    /// The other state lacks an Allow ACL of the principal.
    Permission,
    /// Only the other state has a Deny ACL of the principal.
    Denial,
    /// Only the other state has an ACL for the topic, and a topic without one may be open.
    OpenTopic,
    /// The same for the cluster itself, whose ACLs decide who changes ACLs.
    OpenCluster,
    /// Only the other state enforces its ACLs, or closes the resources without any.
    WeakerMode,
}

/// The users, principals or topics with each kind of gain.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Gains(BTreeMap<Gain, BTreeSet<String>>);

impl Gains {
    /// Adds the logins that `own` allows and `other` does not.
    pub fn add_users(&mut self, own: &Keys<'_>, other: &Keys<'_>) {
        for (user, keys) in own {
            match other.get(user) {
                None => self.add(Gain::Login, user),
                Some(others) if !keys.is_subset(others) => self.add(Gain::Password, user),
                Some(_) => {}
            }
        }
    }

    /// Adds what the ACLs `own` allow beyond `other`.
    pub fn add_acls(&mut self, own: &Acls, other: &Acls) {
        for acl in own.iter().filter(|acl| acl.permission == Permission::Allow && !other.contains(acl)) {
            self.add(Gain::Permission, &acl.principal);
        }
        for acl in other.iter().filter(|acl| acl.permission == Permission::Deny && !own.contains(acl)) {
            self.add(Gain::Denial, &acl.principal);
        }
    }

    /// For a restore without ACLs: adds what `own` leaves open of a topic, and `other` has closed since the `point`.
    pub fn add_later_limits(&mut self, own: &Protection, [point, other]: [&Acls; 2], saved_name: &str, name: &str) {
        let (before, later) = (Readers::of(point, saved_name), Readers::of(other, saved_name));
        if later.has_acls && !later.limits_nothing && !before.has_acls && own.is_open(Resource::Topic(name)) {
            self.add(Gain::OpenTopic, name);
        }
        // A copy gets the readers and the denials of its old name.
        let gained = [saved_name, name].into_iter().flat_map(|name| later.gained_in(&Readers::of(&own.acls, name)));
        for acl in gained.filter(|acl| acl.permission == Permission::Deny) {
            if !point.contains(acl) && !own.acls.contains(acl) {
                self.add(Gain::Denial, &acl.principal);
            }
        }
    }

    /// Adds those of the `topics` that `other` closes by their first ACL.
    pub fn add_open_topics<'a>(&mut self, own: &Protection, other: &Acls, topics: impl Iterator<Item = &'a str>) {
        let has_acl = |acls: &Acls, topic| acls.of_resource(Resource::Topic(topic)).next().is_some();
        for topic in topics.filter(|_| own.mode != AclMode::Closed) {
            if has_acl(other, topic) && !has_acl(&own.acls, topic) {
                self.add(Gain::OpenTopic, topic);
            }
        }
    }

    /// Adds what `own` opens as a whole. `saved` is the mode of the point, which a restore compares by itself.
    pub fn add_open_cluster(&mut self, own: &Protection, saved: AclMode, other: &Protection) {
        let is_surely_stricter = other.mode > own.mode && (other.mode, own.mode) != (AclMode::Enforced, AclMode::Open);
        if !own.mode.is_unknown() && other.mode >= AclMode::Open && other.mode > saved && is_surely_stricter {
            self.0.entry(Gain::WeakerMode).or_default();
        }
        if own.opens_cluster() && other.has_cluster_acl() {
            self.0.entry(Gain::OpenCluster).or_default();
        }
    }

    fn add(&mut self, gain: Gain, name: &str) {
        self.0.entry(gain).or_default().insert(name.into());
    }

    /// Returns whether the other state gives all access of the first.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns each kind of gain that occurs, with its names.
    pub fn iter(&self) -> impl Iterator<Item = (Gain, Vec<&str>)> {
        self.0.iter().map(|(gain, names)| (*gain, names.iter().map(String::as_str).collect()))
    }
}

/// Returns whether a continued restore takes the `later` users or ACLs, by those that its first run has left `live`.
///
/// The saved cluster may have changed since that run, so a lack of what only the `earlier` state has counts too,
/// unless that run has not restored this part.
/// If they show neither state, it does so if it `avoids_earlier`.
pub fn takes_later<T: Ord>(live: &BTreeSet<T>, [earlier, later]: [&BTreeSet<T>; 2], avoids_earlier: bool) -> bool {
    let has_earlier = earlier.difference(later).any(|it| live.contains(it));
    let has_later = earlier != later && later.difference(earlier).all(|it| live.contains(it));
    let has_shared = !earlier.is_disjoint(later) && earlier.intersection(later).all(|it| live.contains(it));
    !has_earlier && (has_later || avoids_earlier || (has_shared && !earlier.is_subset(later)))
}

/// The same for users. A restore keeps the cluster's own password of a user, so such a user shows neither state.
pub fn takes_later_users<'a>(live: &Keys<'a>, saved: [&Keys<'a>; 2], avoids_earlier: bool) -> bool {
    let pairs = |keys: &Keys<'a>| {
        BTreeSet::from_iter(keys.iter().flat_map(|(user, keys)| keys.iter().map(|key| (*user, *key))))
    };
    let (live, [mut earlier, mut later]) = (pairs(live), saved.map(pairs));
    let own = live.iter().filter(|pair| !earlier.contains(pair) && !later.contains(pair));
    let own = BTreeSet::from_iter(own.map(|(user, _)| *user));
    earlier.retain(|(user, _)| !own.contains(user));
    later.retain(|(user, _)| !own.contains(user));
    takes_later(&live, [&earlier, &later], avoids_earlier)
}

/// Returns whether a saved password would get all rights that it did not have. Backups and nodes of earlier versions do not tell.
pub fn becomes_super_user(was_super_user: Option<bool>, is_super_user: Option<bool>) -> bool {
    was_super_user == Some(false) && is_super_user == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::acl::{Operation, WILDCARD};
    use crate::backup::readers::topic_acl;

    fn keys<'a>(users: &[(&'a str, &'a str)]) -> Keys<'a> {
        let mut keys = Keys::new();
        users.iter().for_each(|(user, key)| _ = keys.entry(user).or_default().insert(key.as_bytes()));
        keys
    }

    #[test]
    fn a_continued_restore_takes_the_state_that_the_cluster_shows() {
        let takes = |live: &str, earlier: &str, later: &str| {
            let [live, earlier, later] = [live, earlier, later].map(|text| BTreeSet::from_iter(text.chars()));
            [false, true].map(|avoids_earlier| takes_later(&live, [&earlier, &later], avoids_earlier))
        };
        assert_eq!(takes("ac", "ab", "ac"), [true, true]);
        assert_eq!(takes("ab", "ab", "ac"), [false, false]);
        assert_eq!(takes("a", "a", "ad"), [false, true], "a denial has come since the first run");
        assert_eq!(takes("a", "ab", "ac"), [true, true], "the first run has left b out, and c has come since");
        assert_eq!(takes("", "ab", "ac"), [false, true], "the first run has restored topics by name");
        assert!(!takes("a", "a", "a")[0]);
    }

    #[test]
    fn a_topic_by_name_lacks_the_later_limits_of_its_saved_name() {
        let acl = |permission, who| topic_acl("t", permission, Operation::Read, who, WILDCARD);
        let (public, denial) = (acl(Permission::Allow, "User:*"), acl(Permission::Deny, "User:eve"));
        let acls = |acls: &[&crate::access::acl::Acl]| Acls::default().with(acls.iter().copied().cloned());
        let kinds = |mode, own: &[_], point: &[_], other: &[_]| {
            let mut gains = Gains::default();
            gains.add_later_limits(&Protection { acls: acls(own), mode }, [&acls(point), &acls(other)], "t", "x.t");
            Vec::from_iter(gains.iter().map(|(gain, _)| gain))
        };
        assert_eq!(kinds(AclMode::Closed, &[&public], &[&public], &[&public, &denial]), [Gain::Denial]);
        assert_eq!(kinds(AclMode::Closed, &[&public, &denial], &[&public], &[&public, &denial]), []);
        assert_eq!(kinds(AclMode::Open, &[], &[], &[&denial]), [Gain::OpenTopic]);
        assert_eq!(kinds(AclMode::Closed, &[], &[], &[&denial]), []);
    }

    #[test]
    fn an_own_password_does_not_hide_which_users_the_first_run_has_taken() {
        let (earlier, later) = (keys(&[("admin", "old"), ("eve", "e")]), keys(&[("admin", "new"), ("bob", "b")]));
        let takes = |live| takes_later_users(&keys(live), [&earlier, &later], false);
        assert!(takes(&[("admin", "own"), ("bob", "b")]));
        assert!(!takes(&[("admin", "own"), ("eve", "e")]));
        assert!(!takes(&[("admin", "old"), ("bob", "b")]));
    }

    #[test]
    fn a_user_gains_by_a_key_that_the_other_state_lacks() {
        let own =
            keys(&[("deleted", "a"), ("changed", "old"), ("same", "b"), ("fewer", "c"), ("fewer", "d"), ("more", "e")]);
        let other =
            keys(&[("changed", "new"), ("same", "b"), ("fewer", "c"), ("more", "e"), ("more", "f"), ("new", "g")]);
        let mut gains = Gains::default();
        gains.add_users(&own, &other);
        assert_eq!(
            Vec::from_iter(gains.iter()),
            [(Gain::Login, vec!["deleted"]), (Gain::Password, vec!["changed", "fewer"])]
        );
    }

    #[test]
    fn a_principal_gains_by_a_further_permission_or_a_missing_denial() {
        let acls = |acls: &[(Permission, &str)]| {
            Acls::default()
                .with(acls.iter().map(|(permission, who)| topic_acl("t", *permission, Operation::Read, who, WILDCARD)))
        };
        let (allow, deny) = (Permission::Allow, Permission::Deny);
        let own = acls(&[(allow, "User:revoked"), (allow, "User:kept"), (deny, "User:forgiven")]);
        let other = acls(&[(allow, "User:kept"), (allow, "User:new"), (deny, "User:banned")]);
        let mut gains = Gains::default();
        gains.add_acls(&own, &own);
        assert!(gains.is_empty());
        gains.add_acls(&own, &other);
        assert_eq!(
            Vec::from_iter(gains.iter()),
            [(Gain::Permission, vec!["User:revoked"]), (Gain::Denial, vec!["User:banned"])]
        );
    }

    #[test]
    fn a_later_mode_counts_if_both_the_point_and_the_cluster_are_weaker() {
        use AclMode::{Closed, Enforced, LogOnly, Open, Unknown};
        let is_gain = |(own, saved, later)| {
            let (mut gains, with) = (Gains::default(), |mode| Protection { acls: Acls::default(), mode });
            gains.add_open_cluster(&with(own), saved, &with(later));
            !gains.is_empty()
        };
        assert_eq!([(LogOnly, LogOnly, Open), (Open, Open, Closed)].map(is_gain), [true; 2]);
        let same = [(Closed, LogOnly, Closed), (Open, Closed, Closed), (Open, Open, Enforced), (Unknown, Open, Closed)];
        assert_eq!(same.map(is_gain), [false; 4]);
    }

    #[test]
    fn a_topic_is_open_before_its_first_acl_unless_the_cluster_closes_it() {
        let later = Acls::default()
            .with([topic_acl("t", Permission::Allow, Operation::Read, "User:ann", WILDCARD)].into_iter());
        let open = [AclMode::Open, AclMode::Closed].map(|mode| {
            let mut gains = Gains::default();
            gains.add_open_topics(&Protection { acls: Acls::default(), mode }, &later, ["t", "other"].into_iter());
            gains.0.remove(&Gain::OpenTopic)
        });
        assert_eq!(open, [Some(BTreeSet::from(["t".into()])), None]);
    }
}
