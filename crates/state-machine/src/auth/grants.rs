//! The keys that roles grant. A role prepares its ranges once, and its users share them: combining them for each user
//! would take memory for every pair of a user and a permission. A check therefore asks each role of the user.

use crate::auth::key_range_set::{KeyRangeSet, interval};
use crate::auth::permission_tree::PermissionTree;
use lease::KeySet;
use model::KeyRange;
use model::pb::authpb::permission::Type;
use model::pb::authpb::{Permission, Role};
use std::fmt;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of permissions must find.
    pub enum GrantBug {
        /// A range must be within the permissions of a single role.
        RolesNotCombined,
        /// The users of a role keep the permissions that it had before.
        ChangeOfRoleIgnored,
        /// The tree of another user decides about a range that ends before it begins.
        TreeOfOtherUser,
        /// A user who gets a role is missing from its holders.
        HolderForgotten,
        /// Permissions count as unchanged although authentication was disabled for a while.
        DisablingOverlooked,
        /// The key of a lease at the very end of a granted range is not checked.
        EndOfRangeSkipped,
    }
}

/// Type of access to keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    Read,
    Write,
}

/// A role, prepared for permission checks.
#[derive(PartialEq, Debug)]
pub(crate) struct RolePermissions {
    pub(crate) role: Role,
    /// Indexed by [`Access`].
    keys: [KeyRangeSet; 2],
}

impl RolePermissions {
    pub(crate) fn new(role: Role) -> RolePermissions {
        RolePermissions {
            keys: [Access::Read, Access::Write].map(|access| KeyRangeSet::new(ranges(&role, access))),
            role,
        }
    }
}

fn ranges(role: &Role, access: Access) -> impl Iterator<Item = KeyRange> {
    let allows = move |permission: &&Permission| match Type::try_from(permission.perm_type) {
        Ok(Type::Readwrite) => true,
        Ok(Type::Read) => access == Access::Read,
        Ok(Type::Write) => access == Access::Write,
        // Permission types unknown to this version grant nothing.
        Err(_) => false,
    };
    let range = |permission: &Permission| KeyRange::new(permission.key.clone(), permission.range_end.clone());
    role.key_permission.iter().filter(allows).map(range)
}

/// The existing roles of a user, in the user's order.
pub(crate) type Roles = Arc<[Arc<RolePermissions>]>;

/// The keys to which a user has one type of access.
#[derive(Clone, Copy)]
pub(crate) struct Grants<'a> {
    pub(crate) roles: &'a Roles,
    pub(crate) access: Access,
}

impl<'a> Grants<'a> {
    fn sets(self) -> impl Iterator<Item = &'a KeyRangeSet> + Clone {
        self.roles
            .iter()
            .map(move |role| &role.keys[self.access as usize])
    }

    /// Returns whether a key is granted.
    pub(crate) fn contains(self, key: &[u8]) -> bool {
        self.sets().any(|set| set.contains(key))
    }

    /// Returns whether all keys of a lease are granted. Only looks at the first one in each granted range.
    #[seeded_bug(GrantBug::EndOfRangeSkipped, Bound::Included(end) => Bound::Excluded(end))]
    pub(crate) fn contains_all(self, keys: &KeySet) -> bool {
        let mut next = keys.first();
        while let Some(key) = next {
            let Some(granted) = self.sets().find_map(|set| set.at(key)) else {
                return false;
            };
            let Some(end) = granted.end.as_deref() else {
                return true;
            };
            let rest = (Bound::Included(end), Bound::Unbounded);
            next = keys.range::<[u8], _>(rest).next();
        }
        true
    }

    /// Returns whether every key of the range is granted. An empty interval reads nothing, but needs a permission for
    /// its start nevertheless, see [`PermissionTree`].
    pub(crate) fn covers(self, range: &KeyRange, trees: &RecentTrees) -> bool {
        match range {
            KeyRange::Single(key) => self.contains(key),
            KeyRange::Interval(start, end) if start >= end => {
                self.contains(start) && trees.allows_inverted(self, start, end)
            }
            KeyRange::Interval(start, end) => self.reaches(start, Some(end)),
            KeyRange::From(start) => self.reaches(start, None),
        }
    }

    /// Returns whether the roles together grant everything from `start` to `end`.
    #[seeded_bug(GrantBug::RolesNotCombined, reached = next => ())]
    fn reaches(self, start: &[u8], end: Option<&[u8]>) -> bool {
        let mut reached = start;
        loop {
            let before = reached;
            for set in self.sets() {
                match set.at(reached).map(|found| found.end.as_deref()) {
                    None => {}
                    Some(Some(next)) if end.is_none_or(|end| next < end) => reached = next,
                    Some(_) => return true,
                }
            }
            if reached == before {
                return false;
            }
        }
    }

    /// Returns the granted parts of a range, in order.
    pub(crate) fn intersect(self, range: &KeyRange) -> Vec<KeyRange> {
        KeyRangeSet::new(self.sets().flat_map(|set| set.intersect(range))).intersect(range)
    }
}

/// The last [`PermissionTree`] that was needed for each [`Access`]. Few clients ever need one, so it is built on demand,
/// but a transaction can need the same one for thousands of operations.
#[derive(Clone, Default)]
pub(crate) struct RecentTrees(Arc<[RecentTree; 2]>);

type RecentTree = Mutex<Option<(Roles, PermissionTree)>>;

impl RecentTrees {
    #[seeded_bug(GrantBug::TreeOfOtherUser, Arc::ptr_eq(..) => true)]
    fn allows_inverted(&self, grants: Grants<'_>, start: &[u8], end: &[u8]) -> bool {
        let mut recent = self.0[grants.access as usize]
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        recent.take_if(|(roles, _)| !Arc::ptr_eq(roles, grants.roles));
        let (_, tree) = recent.get_or_insert_with(|| {
            let granted = grants
                .roles
                .iter()
                .flat_map(|role| ranges(&role.role, grants.access));
            let tree = PermissionTree::new(granted.filter(|range| !range.is_empty()).map(interval));
            (Arc::clone(grants.roles), tree)
        });
        tree.allows_inverted(start, end)
    }
}

impl PartialEq for RecentTrees {
    /// A cache is no part of the state.
    fn eq(&self, _: &RecentTrees) -> bool {
        true
    }
}

impl fmt::Debug for RecentTrees {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecentTrees").finish_non_exhaustive()
    }
}
