//! Users, their roles and the roles' permissions: one immutable table that every core reads.

use super::api_token::{ApiToken, ApiTokens, USER_PREFIX};
use super::credential::{Fingerprint, PasswordHash};
use super::denial::Denial;
use super::enforcement::{Enforcement, Observer};
use super::index::RoleIndex;
use super::private::{HiddenItems, PrivateResources};
use super::resource::{Action, ON_CALL, Resource, ResourceKind, ResourcePattern};
use super::subject::Subject;
use arc_swap::{ArcSwap, Guard};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The role with all permissions. Nacos' routes for roles neither assign nor remove it.
pub const ROLE_ADMIN: &str = "ROLE_ADMIN";

pub const FIRST_ADMINISTRATOR: &str = "nacos";

/// A password hash or key that must not appear in logs. `Debug` hides it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Secret<'a>(pub &'a str);

impl fmt::Debug for Secret<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The password's bcrypt hash, or a non-bcrypt placeholder if there is no local password.
    pub hash: PasswordHash,
    /// The user's roles, sorted and without duplicates.
    pub roles: Vec<Arc<str>>,
}

impl User {
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|assigned| **assigned == *role)
    }

    pub fn is_administrator(&self) -> bool {
        self.has_role(ROLE_ADMIN)
    }
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("roles", &self.roles).finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    pub pattern: ResourcePattern,
    pub action: PermissionAction,
}

/// The access that a permission grants: `r`, `w` or `rw`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum PermissionAction {
    Read = 1,
    Write = 2,
    ReadWrite = 3,
}

impl PermissionAction {
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "r" => Some(PermissionAction::Read),
            "w" => Some(PermissionAction::Write),
            "rw" => Some(PermissionAction::ReadWrite),
            _ => None,
        }
    }

    pub const fn text(self) -> &'static str {
        match self {
            PermissionAction::Read => "r",
            PermissionAction::Write => "w",
            PermissionAction::ReadWrite => "rw",
        }
    }

    pub const fn includes(self, action: Action) -> bool {
        let bit = match action {
            Action::Read => PermissionAction::Read as u8,
            Action::Write => PermissionAction::Write as u8,
        };
        self as u8 & bit != 0
    }
}

/// All users, roles and permissions. Cheap to clone: names and records are shared.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Identities {
    /// Increases each time the shared table is replaced, which invalidates cached decisions.
    epoch: u64,
    pub(crate) users: BTreeMap<Arc<str>, Arc<User>>,
    pub(crate) permissions: BTreeMap<Arc<str>, Arc<Vec<Permission>>>,
    /// A lookup index of each role's permissions. Empty in the Raft core's working copy.
    indexes: BTreeMap<Arc<str>, Arc<RoleIndex>>,
    /// The key that signs tokens if none is configured. Generated once for the whole cluster.
    pub(crate) signing_key: Option<SigningKey>,
    /// The private AI resources. Empty in the Raft core's working copy.
    private: Arc<PrivateResources>,
    /// The API tokens. Set only in the table that the cores read, not in the Raft core's copy.
    api_tokens: Arc<ApiTokens>,
    /// The rules of the observe mode. Empty in the Raft core's working copy.
    enforcement: Arc<Enforcement>,
}

/// The key that tokens are signed with. `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct SigningKey(pub Arc<[u8]>);

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(…)")
    }
}

impl Identities {
    /// Indexes the permissions. Roles that have not changed since `previous` keep their indexes.
    fn with_role_indexes(self, previous: &Self) -> Self {
        let indexes = self.permissions.iter().map(|(role, rows)| {
            let index = match previous.indexes.get(role) {
                Some(index) if Arc::ptr_eq(index.permissions(), rows) => index.clone(),
                _ => Arc::new(RoleIndex::new(rows.clone())),
            };
            (role.clone(), index)
        });
        Self { indexes: indexes.collect(), ..self }
    }

    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    pub fn user(&self, name: &str) -> Option<&Arc<User>> {
        self.users.get(name)
    }

    pub fn fingerprint(&self, name: &str) -> Fingerprint {
        self.api_token(name)
            .map_or_else(|| fingerprint(self.users.get(name)), ApiToken::fingerprint)
    }

    pub fn enforcement(&self) -> &Enforcement {
        &self.enforcement
    }

    pub fn api_tokens(&self) -> &ApiTokens {
        &self.api_tokens
    }

    pub fn api_token(&self, user: &str) -> Option<&ApiToken> {
        self.api_tokens.get(user.strip_prefix(USER_PREFIX)?)
    }

    /// Creates the subject for a user who was just authenticated, bound to the current credential.
    pub fn subject(&self, name: &str) -> Subject {
        Subject { credential: Some(self.fingerprint(name)), ..name.into() }
    }

    /// Whether the user was deleted or changed the password after this subject was authenticated.
    pub fn is_revoked(&self, subject: &Subject) -> bool {
        subject.credential.is_some_and(|credential| credential != self.fingerprint(&subject.name))
    }

    pub fn signing_key(&self) -> Option<&SigningKey> {
        self.signing_key.as_ref()
    }

    pub fn has_administrator(&self) -> bool {
        self.users.values().any(|user| user.is_administrator())
    }

    pub fn has_role(&self, role: &str) -> bool {
        self.users.values().any(|user| user.has_role(role))
    }

    pub fn users(&self) -> impl Iterator<Item = (&str, &User)> {
        self.users.iter().map(|(name, user)| (&**name, &**user))
    }

    /// Iterates over (role, user) pairs, ordered by user.
    pub fn role_bindings(&self) -> impl Iterator<Item = (&str, &str)> {
        let role_pairs = |(name, user): (_, _)| {
            let (name, user): (&Arc<str>, &Arc<User>) = (name, user);
            user.roles.iter().map(move |role| (&**role, &**name))
        };
        self.users.iter().flat_map(role_pairs)
    }

    /// Iterates over (role, resource, action) triples, ordered by role.
    pub fn permissions(&self) -> impl Iterator<Item = (&str, &str, PermissionAction)> {
        self.permissions.iter().flat_map(|(role, rows)| {
            rows.iter().map(move |row| (&**role, row.pattern.stored_text(), row.action))
        })
    }

    /// Whether a role has this action, or `rw`, on exactly this resource text.
    pub fn has_permission(&self, role: &str, resource: &str, action: PermissionAction) -> bool {
        let pattern = ResourcePattern::new(resource);
        self.permissions.get(role).is_some_and(|rows| {
            let same = |row: &Permission| {
                row.action == action || row.action == PermissionAction::ReadWrite
            };
            rows.iter().any(|row| same(row) && row.pattern.is_equivalent(&pattern))
        })
    }

    /// Decides whether a user may perform `action` on `resource` (`auth.md` 3.3). Unknown and
    /// revoked users are denied. Costs one index lookup per role.
    pub fn authorize(
        &self,
        subject: &Subject,
        action: Action,
        resource: &Resource<'_>,
    ) -> Result<(), Denial> {
        let rows = self.roles_of(subject).filter_map(|role| self.indexes.get(role));
        authorize_with_roles(
            self.is_administrator(subject),
            rows,
            (&self.private, &subject.name),
            subject.observer.as_ref().map(|observer| (observer, &self.enforcement)),
            action,
            resource,
        )
    }

    /// Returns a snapshot of a user's permissions, for repeated checks. An unknown user has none.
    pub fn permissions_of(&self, subject: &Subject) -> UserPermissions {
        let rows = self.roles_of(subject).filter_map(|role| self.indexes.get(role)).cloned();
        let is_administrator = self.is_administrator(subject);
        let (private, user) = (self.private.clone(), subject.name.clone());
        let observed = subject.observer.clone().map(|it| (it, self.enforcement.clone()));
        UserPermissions {
            epoch: self.epoch,
            is_administrator,
            rows: rows.collect(),
            private,
            user,
            observed,
        }
    }

    pub fn is_private_ai_resource(&self, resource: &Resource<'_>) -> bool {
        self.private.is_hidden_from(resource, None)
    }

    /// A namespace's configs and services that belong to other users' private AI resources.
    pub fn hidden_items(&self, subject: &Subject, namespace: &str) -> Option<HiddenItems> {
        self.private
            .items_hidden_from(namespace, &subject.name)
            .filter(|_| !self.is_administrator(subject))
    }

    /// Like [`Self::hidden_items`], but takes a user name, which is empty if authentication is off.
    pub fn hidden_items_by_user_name(&self, user: &str, namespace: &str) -> Option<HiddenItems> {
        if user.is_empty() { None } else { self.hidden_items(&user.into(), namespace) }
    }

    pub fn is_administrator(&self, subject: &Subject) -> bool {
        self.roles_of(subject).any(|role| role == ROLE_ADMIN)
    }

    /// Iterates over the user's stored roles, then those from the identity provider. A revoked
    /// subject has no stored roles, so it is denied on every code path.
    pub fn roles_of<'a>(&'a self, subject: &'a Subject) -> impl Iterator<Item = &'a str> {
        let user = self.users.get(&*subject.name);
        let is_current =
            subject.credential.is_none_or(|credential| credential == fingerprint(user));
        let stored = user.filter(|_| is_current).map_or(&[][..], |user| &user.roles);
        let token = self.api_token(&subject.name).filter(|_| !self.is_revoked(subject));
        stored
            .iter()
            .map(|role| &**role)
            .chain(subject.roles.iter().map(|role| &**role))
            .chain(token.map(|token| &*token.role))
    }
}

fn fingerprint(user: Option<&Arc<User>>) -> Fingerprint {
    user.map_or(Fingerprint::ABSENT, |user| user.hash.fingerprint())
}

/// A snapshot of one user's permissions. Stale once the identity table has a newer epoch.
#[derive(Debug, Clone)]
pub struct UserPermissions {
    epoch: u64,
    is_administrator: bool,
    rows: Box<[Arc<RoleIndex>]>,
    private: Arc<PrivateResources>,
    user: Box<str>,
    observed: Option<(Observer, Arc<Enforcement>)>,
}

impl UserPermissions {
    pub fn identities_epoch(&self) -> u64 {
        self.epoch
    }

    /// Like [`Identities::authorize`], but without looking up the user and roles again.
    pub fn authorize(&self, action: Action, resource: &Resource<'_>) -> Result<(), Denial> {
        authorize_with_roles(
            self.is_administrator,
            self.rows.iter(),
            (&self.private, &self.user),
            self.observed.as_ref().map(|(observer, enforcement)| (observer, enforcement)),
            action,
            resource,
        )
    }

    /// Iterates over the stored permissions that may match a resource in this namespace.
    pub fn permissions_in(
        &self,
        namespace: &str,
    ) -> impl Iterator<Item = (&str, PermissionAction)> {
        let rows = self.rows.iter().flat_map(|role| role.permissions().iter());
        let may_cover = move |row: &&Permission| row.pattern.may_cover_namespace(namespace);
        rows.filter(may_cover).map(|row| (row.pattern.stored_text(), row.action))
    }

    pub fn is_administrator(&self) -> bool {
        self.is_administrator
    }

    /// Whether the user may read the cluster's state, clients and traces. Administrators may.
    pub fn is_on_call(&self) -> bool {
        let mut rows = self.rows.iter().flat_map(|role| role.permissions().iter());
        self.is_administrator
            || rows.any(|row| {
                row.pattern.stored_text() == ON_CALL && row.action.includes(Action::Read)
            })
    }

    pub fn may_read_namespace(&self, namespace: &str) -> bool {
        self.may_access_namespace(Action::Read, namespace)
    }

    /// Whether the user may read some resources of this kind in the namespace.
    pub fn may_read_some(&self, kind: ResourceKind, namespace: &str) -> bool {
        let mut rows = self.rows.iter().flat_map(|role| role.permissions().iter());
        self.is_administrator
            || rows.any(|Permission { pattern, action }| {
                action.includes(Action::Read)
                    && pattern.may_cover_namespace(namespace)
                    && pattern.may_cover_kind(kind)
            })
    }

    pub fn may_access_namespace(&self, action: Action, namespace: &str) -> bool {
        self.is_administrator
            || self.permissions_in(namespace).any(|(_, granted)| granted.includes(action))
            || self.observed.as_ref().is_some_and(|(_, rules)| !rules.is_enforced(namespace))
    }
}

fn authorize_with_roles<'a>(
    is_administrator: bool,
    mut roles: impl Iterator<Item = &'a Arc<RoleIndex>>,
    (private, user): (&PrivateResources, &str),
    observed: Option<(&Observer, &Arc<Enforcement>)>,
    action: Action,
    resource: &Resource<'_>,
) -> Result<(), Denial> {
    if is_administrator {
        return Ok(());
    }
    if resource.is_admin_only() || private.is_hidden_from(resource, Some(user)) {
        return Err(Denial::Forbidden);
    }

    let is_permitted = roles.any(|role| role.allows(action, resource));
    let decision = if is_permitted { Ok(()) } else { Err(Denial::Forbidden) };
    match observed {
        None => decision,
        Some((observer, enforcement)) => observer.review(enforcement, action, resource, decision),
    }
}

/// The table of users, roles and permissions that all cores read. Written by the Raft core.
#[derive(Debug, Default)]
pub struct SharedIdentities(ArcSwap<Identities>);

impl SharedIdentities {
    /// The current table. Drop the guard before the event loop iteration ends.
    pub fn load(&self) -> Guard<Arc<Identities>> {
        self.0.load()
    }

    pub fn load_full(&self) -> Arc<Identities> {
        self.0.load_full()
    }

    /// Replaces the identity table that all cores read, and increments its epoch.
    pub(crate) fn store(&self, identities: &Identities) {
        let current = self.load_full();
        let (epoch, private) = (current.epoch + 1, current.private.clone());
        let api_tokens = current.api_tokens.clone();
        let enforcement = current.enforcement.clone();
        let next = Identities { epoch, private, api_tokens, enforcement, ..identities.clone() };
        self.0.store(Arc::new(next.with_role_indexes(&current)));
    }

    pub(crate) fn set_api_tokens(&self, tokens: ApiTokens) {
        let current = Identities::clone(&self.load_full());
        let (epoch, api_tokens) = (current.epoch + 1, Arc::new(tokens));
        self.0.store(Arc::new(Identities { epoch, api_tokens, ..current }));
    }

    pub(crate) fn set_enforcement(&self, enforcement: Enforcement) {
        let current = Identities::clone(&self.load_full());
        let (epoch, enforcement) = (current.epoch + 1, Arc::new(enforcement));
        self.0.store(Arc::new(Identities { epoch, enforcement, ..current }));
    }

    pub(crate) fn set_private_configs(&self, private: PrivateResources) {
        let current = Identities::clone(&self.load_full());
        let (epoch, private) = (current.epoch + 1, Arc::new(private));
        self.0.store(Arc::new(Identities { epoch, private, ..current }));
    }
}

#[cfg(test)]
mod tests;
