//! Authentication in the observe mode. A client always gets a subject, which is anonymous if its
//! credentials fail. The subject's observer exempts it where permissions are not yet enforced.

use super::{Authenticator, AuthorizeError, DISABLED_TOKEN, Grant, IdentifyOutcome};
use crate::Credentials;
use crate::observation::{ObservedClient, Session};
use crate::token::Claims;
use crate::tokens::VerifiedToken;
use nacre_proto::request::Request;
use nacre_shards::auth::enforcement::Observer;
use nacre_shards::auth::{Action, Denial, Fingerprint, Resource, ResourceKind, Subject};
use nacre_shards::key::ConnKey;
use nacre_shards::problems::Client;
use nacre_shards::time::Now;
use std::rc::Rc;
use std::sync::Arc;

/// The time after which an SDK repeats a failed login.
const PLACEHOLDER_TTL_S: u64 = 30;

/// The user of an observed gRPC connection or request.
#[derive(Debug, Clone)]
pub struct ObservedUser {
    token: Rc<VerifiedToken>,
    session: Arc<Session>,
    /// Whether the connection had another user before this request.
    pub replaces_user: bool,
}

impl ObservedUser {
    pub fn claims(&self) -> &Rc<Claims> {
        &self.token.claims
    }
}

impl Authenticator {
    /// Whether the node is in the observe mode, and some namespace is not enforced. Until the rules
    /// are loaded, all are.
    #[inline]
    pub fn is_observing(&self) -> bool {
        self.0.policy.observations.is_some()
            && self.0.tables.is_ready()
            && !self.identities().load().enforcement().is_complete()
    }

    /// Applies the observe mode, if it is on, to the result of a client's authentication. Never
    /// call it for administration. The client counts as connected until its subject is dropped.
    #[inline]
    pub fn observe<'a>(
        &self,
        verified: Result<Rc<Claims>, Denial>,
        credentials: &Credentials<'_>,
        client: impl FnOnce() -> Client<&'a str>,
    ) -> Result<Rc<Claims>, Denial> {
        if !self.is_observing() {
            return verified;
        }
        self.start_session(&verified, credentials, client())
            .map_or(verified, |it| Ok(it.claims().clone()))
    }

    /// Like [`Self::observe`], for a request on an SDK's connection, while [`Self::is_observing`].
    /// Returns `None` if a worker must verify the credentials first, unless `unverified` is set.
    pub fn observe_connection(
        &self,
        (conn, client): (ConnKey, Client<&str>),
        credentials: &Credentials<'_>,
        unverified: Option<Denial>,
        now: Now,
    ) -> Option<ObservedUser> {
        let verified = match self.identify_from_cache(credentials, client.address, now) {
            Ok(IdentifyOutcome::User(claims)) => Ok(claims),
            Ok(_) => Err(unverified?),
            Err(denial) => Err(denial),
        };
        if let Some(user) = self.connection_user(conn, &verified) {
            return Some(user);
        }

        let user = self.start_session(&verified, credentials, client)?;
        let mut connections = self.0.observed_connections.borrow_mut();
        // As on an enforced node, a failed authentication does not change the connection's user.
        if verified.is_err() && connections.contains_key(&conn) {
            return Some(user);
        }

        // The subscriptions of the previous user now depend on the permissions of this one.
        let previous = connections.insert(conn, user.clone());
        for access in previous.iter().flat_map(|it| it.session.accesses()) {
            let _ = self.check_permission(&user.claims().user, access.action, &access.resource());
        }
        Some(ObservedUser { replaces_user: previous.is_some(), ..user })
    }

    /// The user of an observed connection, if its authentication had the same result.
    pub fn connection_user(
        &self,
        conn: ConnKey,
        verified: &Result<Rc<Claims>, Denial>,
    ) -> Option<ObservedUser> {
        let is_same = |user: &&ObservedUser| match (verified, user.session.by.failure) {
            (Ok(claims), None) => claims.user == user.session.by.user,
            (Err(denial), Some((earlier, _))) => *denial == earlier,
            _ => false,
        };
        self.0.observed_connections.borrow().get(&conn).filter(is_same).cloned()
    }

    /// Must be called when a gRPC connection has closed.
    pub fn forget_connection(&self, conn: ConnKey) {
        if self.0.policy.observations.is_some() {
            self.0.observed_connections.borrow_mut().remove(&conn);
        }
    }

    /// Like [`Self::authorize`], for a user from [`Self::observe_connection`].
    pub fn authorize_observed(
        &self,
        user: &ObservedUser,
        request: &mut Request<'_>,
        decisions: Option<&[bool]>,
    ) -> Result<Option<Rc<Claims>>, AuthorizeError> {
        let identities = self.identities().load();
        let result = self.authorize_user(Some(user.token.clone()), &identities, request, decisions);
        result.map_err(|error| match (error, user.claims().user.authentication_error()) {
            (AuthorizeError::Denied(_), Some(denial)) => denial.into(),
            (error, _) => error,
        })
    }

    /// Records that an observed client lists or watches a namespace, if it may read nothing there.
    /// Such a request is filtered instead of denied, and may not check any single name.
    pub fn observe_listing(&self, user: &Subject, namespace: &str, kind: ResourceKind) {
        let Some(Observer(log)) = &user.observer else { return };
        let granted = self.identities().load().permissions_of(&user.without_observer());
        if !granted.may_read_namespace(namespace) {
            log.record(
                Action::Read,
                &Resource::Item { namespace, group: "", kind, name: "" },
                false,
            );
        }
    }

    /// A token without permissions, for an SDK whose login has failed in the observe mode. Any
    /// password worked without authentication, and the Python SDK sends nothing without a token.
    pub fn placeholder_grant(&self, denial: Denial) -> Option<Grant> {
        let is_wrong =
            matches!(denial, Denial::BadCredentials | Denial::LoginIncomplete | Denial::Throttled);
        (is_wrong && self.is_observing()).then(|| Grant {
            token: DISABLED_TOKEN.to_owned(),
            ttl_s: PLACEHOLDER_TTL_S,
            is_administrator: false,
            user: String::new(),
            is_stored: false,
        })
    }

    #[cold]
    fn start_session(
        &self,
        verified: &Result<Rc<Claims>, Denial>,
        credentials: &Credentials<'_>,
        client: Client<&str>,
    ) -> Option<ObservedUser> {
        let table = self.0.policy.observations.clone()?;
        let (mut claims, failure, name) = match verified {
            Ok(claims) => (Claims::clone(claims), None, claims.user.name.to_string()),
            Err(denial) => {
                let (cause, name) = self.describe_failure(credentials, *denial);
                let user = Subject { credential: Some(Fingerprint::ABSENT), .."".into() };
                (Claims { user, expires_s: u64::MAX }, Some((*denial, cause)), name)
            }
        };

        let client = Client { user: &*name, ..client }.into_owned();
        let by = ObservedClient { client, user: claims.user.clone(), failure };
        let session = Arc::new(Session::new(by, table, self.0.epoch));
        claims.user.observer = Some(Observer(session.clone()));

        let token = Rc::new(VerifiedToken::new(Rc::new(claims)));
        Some(ObservedUser { token, session, replaces_user: false })
    }

    /// The cause of a failed authentication, and the user's name if it is safe to show.
    fn describe_failure(
        &self,
        credentials: &Credentials<'_>,
        denial: Denial,
    ) -> (&'static str, String) {
        match self.classify_denial(credentials, false, denial) {
            _ if credentials.token() == Some(DISABLED_TOKEN) => ("not-logged-in", String::new()),
            Some((kind, user)) => (kind.name(), user),
            None => ("unverified", String::new()),
        }
    }
}
