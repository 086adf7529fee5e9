//! Authenticates the requests of one core, over gRPC and HTTP.
//!
//! The core's reactor and its HTTP tasks use it on the same thread, so it needs no lock.

mod denied_user;
mod observe;
mod passwords;
mod revocation;
mod shared_check;

use super::credentials::Credentials;
use super::ext_authz::{AuthzCheck, ExtAuthz, NamespaceAccess, Principal, Protocol};
use super::keys::Signers;
use super::ldap::PREFIX;
use super::logins::Logins;
use super::oidc::TokenError;
use super::oidc::client::CodeGrant;
use super::oidc::metadata::ProviderMetadata;
use super::password::Password;
use super::policy::{AuthPolicy, Scope, has_reserved_prefix};
use super::token::{Claims, TokenSigner};
use super::tokens::{TokenCache, VerifiedToken};
use super::worker::{AuthJob, JobResult, JobSender, WorkerClient};
use nacre_proto::request::Request;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::{Clock, Epoch};
use nacre_shards::auth::api_token;
use nacre_shards::auth::{self, Action, Denial, Fingerprint, Identities, Resource, Subject};
use nacre_shards::config::table::Tables;
use nacre_shards::home::requests;
use nacre_shards::home::requests::config_batch_listen;
use nacre_shards::key::ConnKey;
use nacre_shards::time::Now;
pub use observe::ObservedUser;
use revocation::RevocationWatchers;
use shared_check::PendingPasswordChecks;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, Waker};

#[derive(Clone)]
pub struct Authenticator(Rc<AuthenticatorInner>);

struct AuthenticatorInner {
    policy: Arc<AuthPolicy>,
    /// Whether requests of gRPC clients need authorization.
    authorizes_clients: bool,
    ext_authz: Option<ExtAuthz>,
    tables: Arc<Tables>,
    logins: Arc<Logins>,
    state: RefCell<State>,
    watchers: RevocationWatchers,
    checks: PendingPasswordChecks,
    /// Backs [`AuthCounters::baselines_full`]. Kept outside `state`, which is borrowed on updates.
    baselines_full: Cell<u64>,
    observed_connections: RefCell<HashMap<ConnKey, ObservedUser, ahash::RandomState>>,
    epoch: Epoch,
}

struct State {
    clock: Clock,
    signers: Signers,
    /// Version of the configured keys and epoch of the identity table when `signers` was chosen;
    /// `None` before the first request.
    key_version: Option<(u64, u64)>,
    tokens: TokenCache,
    client: WorkerClient,
    pending: HashMap<u64, WorkerWaiter, ahash::RandomState>,
    counts: AuthCounters,
}

/// Results of password checks, and rejections at limits, on this core since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AuthCounters {
    /// Number of password checks that succeeded, including cache hits.
    pub correct: u64,
    /// Number of password checks that failed due to a wrong password or an unknown user.
    pub wrong: u64,
    /// Attempts rejected without a comparison because of too many earlier failures.
    pub throttled: u64,
    /// Attempts rejected without a comparison because a password thread's queue was too long.
    pub busy: u64,
    /// Password checks that joined an identical running check; also counted under their result.
    pub shared: u64,
    /// Verified passwords that other members have passed to this one.
    pub learned: u64,
    pub provider_queue_full: u64,
    /// Tokens not bound to a password that were rejected because the `Baselines` table was full.
    pub baselines_full: u64,
}

#[derive(Default)]
struct WorkerWaiter {
    result: Option<JobResult>,
    waker: Option<Waker>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentifyOutcome {
    User(Rc<Claims>),
    /// A user name and password that must be verified, which takes about 50 ms.
    NeedsPasswordCheck,
    /// A token that is signed with an unknown key of the identity provider.
    NeedsKeyRefresh,
}

#[derive(Debug, PartialEq, Eq)]
pub enum AuthorizeError {
    Denied(Denial),
    /// A worker thread must verify the credentials first.
    NeedsPasswordCheck,
    /// The external policy service must evaluate these checks before the request can proceed.
    NeedsPolicyCheck(Vec<Option<AuthzCheck>>),
}

impl From<Denial> for AuthorizeError {
    fn from(denial: Denial) -> Self {
        AuthorizeError::Denied(denial)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    pub token: String,
    pub ttl_s: u64,
    pub is_administrator: bool,
    pub user: String,
    /// Whether the user is in the local user table, so the token is bound to a stored password.
    pub is_stored: bool,
}

/// The token that a login returns while authentication is off, as in Nacos.
const DISABLED_TOKEN: &str = "AUTH_DISABLED";

impl std::fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authenticator").field("policy", &self.0.policy).finish_non_exhaustive()
    }
}

impl Authenticator {
    pub fn new(
        policy: Arc<AuthPolicy>,
        tables: Arc<Tables>,
        job_sender: JobSender,
        core_waker: Arc<CoreWaker>,
        epoch: Epoch,
    ) -> Self {
        let logins = job_sender.logins.clone();
        let state = State {
            clock: Clock::new(epoch),
            signers: Signers::default(),
            key_version: None,
            tokens: TokenCache::default(),
            client: WorkerClient::new(job_sender, core_waker),
            pending: HashMap::default(),
            counts: AuthCounters::default(),
        };
        let ext_authz = policy.ext_authz.clone().map(|it| ExtAuthz::new(it, tables.clone()));
        let checks_clients = policy.clients || ext_authz.is_some();
        let (state, watchers) = (RefCell::new(state), RevocationWatchers::default());
        let (checks, baselines_full) = (PendingPasswordChecks::default(), Cell::new(0));
        let inner = AuthenticatorInner {
            policy,
            authorizes_clients: checks_clients,
            ext_authz,
            tables,
            logins,
            state,
            watchers,
            checks,
            baselines_full,
            observed_connections: RefCell::default(),
            epoch,
        };
        Self(Rc::new(inner))
    }

    pub fn policy(&self) -> &AuthPolicy {
        &self.0.policy
    }

    pub fn identities(&self) -> &auth::SharedIdentities {
        self.0.tables.identities()
    }

    /// Authenticates a gRPC request by its headers, before its body is parsed.
    pub fn authenticate<'h>(
        &self,
        headers: impl Iterator<Item = (&'h str, &'h str)>,
        from: IpAddr,
        now: Now,
    ) -> Result<(), AuthorizeError> {
        if self.0.policy.clients {
            let mut credentials = Credentials::default();
            headers.for_each(|(name, value)| credentials.add(name, value));
            self.resolve_user(&credentials, from, now, &self.identities().load())?;
        }
        Ok(())
    }

    /// Authorizes one gRPC request and returns its user. Does nothing while client authentication
    /// is off; otherwise a cached token costs about 0.15 µs. Configs that the user may not read are
    /// removed from a batch listen.
    ///
    /// `decisions` are the policy service's results for the checks that an earlier call returned.
    pub fn authorize<'h>(
        &self,
        headers: impl Iterator<Item = (&'h str, &'h str)>,
        request: &mut Request<'_>,
        from: IpAddr,
        now: Now,
        decisions: Option<&[bool]>,
    ) -> Result<Option<Rc<Claims>>, AuthorizeError> {
        if !self.0.authorizes_clients || matches!(request, Request::HealthCheck) {
            return Ok(None);
        }
        let identities = self.identities().load();
        let cached = if self.0.policy.clients {
            let mut credentials = Credentials::default();
            headers.for_each(|(name, value)| credentials.add(name, value));
            Some(self.resolve_user(&credentials, from, now, &identities)?)
        } else {
            None
        };
        self.authorize_user(cached, &identities, request, decisions)
    }

    #[inline(always)]
    fn authorize_user(
        &self,
        cached: Option<Rc<VerifiedToken>>,
        identities: &Identities,
        request: &mut Request<'_>,
        decisions: Option<&[bool]>,
    ) -> Result<Option<Rc<Claims>>, AuthorizeError> {
        let claims = cached.as_ref().map(|cached| Rc::clone(&cached.claims));
        if let Some(service) = &self.0.ext_authz
            && decisions.is_none()
            && let Some(checks) =
                self.policy_checks(service, request, claims.as_deref(), identities)
        {
            return Err(AuthorizeError::NeedsPolicyCheck(checks));
        }
        let permits = |action, resource: &Resource<'_>| match &cached {
            Some(cached) => cached.check_permission(identities, action, resource),
            None => Ok(()),
        };
        if let Request::ConfigBatchListen(listen) = request
            && listen.contexts.as_ref().is_some_and(|contexts| !contexts.is_empty())
        {
            let mut decisions = decisions.into_iter().flatten();
            let permits = |resource: &Resource<'_>| {
                decisions.next().is_none_or(|allowed| *allowed)
                    && permits(Action::Read, resource).is_ok()
            };
            let some_left = config_batch_listen::retain_authorized_configs(request, permits);
            return if some_left { Ok(claims) } else { Err(Denial::Forbidden.into()) };
        }
        if let Some((action, resource)) = requests::permission(request) {
            permits(action, &resource)?;
        }
        Ok(claims)
    }

    /// Builds one policy check per requested resource; `None` for a resource that the user lacks
    /// permission for or the policy service does not control. Returns `None` if no check remains.
    fn policy_checks(
        &self,
        service: &ExtAuthz,
        request: &Request<'_>,
        claims: Option<&Claims>,
        identities: &Identities,
    ) -> Option<Vec<Option<AuthzCheck>>> {
        let mut resources = config_batch_listen::required_permissions(request);
        if !resources.any(|(action, resource)| service.applies_to(action, &resource)) {
            return None;
        }
        let caller = policy_principal(claims, identities);
        let check = |action, resource: &Resource<'_>| {
            let is_granted =
                |claims: &Claims| identities.authorize(&claims.user, action, resource).is_ok();
            service.build_check(&caller, action, resource).filter(|_| claims.is_none_or(is_granted))
        };
        let checks: Vec<_> = config_batch_listen::required_permissions(request)
            .map(|(action, resource)| check(action, &resource))
            .collect();
        checks.iter().any(Option::is_some).then_some(checks)
    }

    /// Queries the policy service about a request that has passed the local permission check.
    pub async fn check_policy(
        &self,
        claims: Option<&Claims>,
        (action, resource): (Action, &Resource<'_>),
        (from, protocol): (IpAddr, Protocol),
    ) -> Result<(), Denial> {
        let Some(service) = &self.0.ext_authz else { return Ok(()) };
        if !service.applies_to(action, resource) {
            return Ok(());
        }
        let caller = policy_principal(claims, &self.identities().load());
        match service.build_check(&caller, action, resource) {
            Some(check) => service.check(&check, from, protocol).await,
            None => Ok(()),
        }
    }

    /// Queries the policy service about several resources of one request. Returns one decision per
    /// resource, or an empty slice if the service controls none of them. Fails if all are denied.
    pub async fn check_policy_each(
        &self,
        claims: Option<&Claims>,
        action: Action,
        resources: &[Resource<'_>],
        (from, protocol): (IpAddr, Protocol),
    ) -> Result<Box<[bool]>, Denial> {
        let Some(service) = &self.0.ext_authz else { return Ok(Box::default()) };
        if !resources.iter().any(|resource| service.applies_to(action, resource)) {
            return Ok(Box::default());
        }
        let caller = policy_principal(claims, &self.identities().load());
        let check = |resource: &Resource<'_>| service.build_check(&caller, action, resource);
        let checks: Vec<_> = resources.iter().map(check).collect();
        service.check_all(&checks, from, protocol).await
    }

    /// Runs the policy checks from [`Authenticator::authorize`]. Fails if all are denied.
    pub async fn run_policy_checks(
        &self,
        checks: &[Option<AuthzCheck>],
        from: IpAddr,
    ) -> Result<Box<[bool]>, Denial> {
        match &self.0.ext_authz {
            Some(service) => service.check_all(checks, from, Protocol::Grpc).await,
            None => Ok(Box::default()),
        }
    }

    pub async fn namespace_access(
        &self,
        claims: Option<&Claims>,
        (from, protocol): (IpAddr, Protocol),
        actions: &[Action],
    ) -> Result<NamespaceAccess, Denial> {
        let Some(service) = &self.0.ext_authz else { return Ok(NamespaceAccess::default()) };
        let caller = policy_principal(claims, &self.identities().load());
        NamespaceAccess::query_policy_service(service, &caller, (from, protocol), actions).await
    }

    /// The permissions that apply until [`Authenticator::namespace_access`] is called. They deny
    /// every action that the external policy service controls.
    pub fn default_namespace_access(&self) -> NamespaceAccess {
        NamespaceAccess::deny_all(self.0.ext_authz.as_ref())
    }

    pub fn ext_authz(&self) -> Option<&ExtAuthz> {
        self.0.ext_authz.as_ref()
    }

    /// Resolves credentials to a user. For a cached token, the result includes cached permissions.
    fn resolve_user(
        &self,
        credentials: &Credentials<'_>,
        from: IpAddr,
        now: Now,
        identities: &Identities,
    ) -> Result<Rc<VerifiedToken>, AuthorizeError> {
        if let Some(token) = credentials.token() {
            let mut state = self.0.state.borrow_mut();
            return match self.resolve_token_user(&mut state, token, now, identities) {
                Ok(verified) => Ok(verified),
                Err(TokenError::UnknownKey) => Err(AuthorizeError::NeedsPasswordCheck),
                Err(TokenError::Denied(denial)) => Err(denial.into()),
            };
        }
        match self.identify_from_cache(credentials, from, now)? {
            IdentifyOutcome::User(claims) => Ok(Rc::new(VerifiedToken::new(claims))),
            IdentifyOutcome::NeedsPasswordCheck | IdentifyOutcome::NeedsKeyRefresh => {
                Err(AuthorizeError::NeedsPasswordCheck)
            }
        }
    }

    /// Identifies a user by a token, or else by a password that is in the cache. A password that
    /// differs from the cached one counts as a failed login of the client at `from`.
    pub fn identify_from_cache(
        &self,
        credentials: &Credentials<'_>,
        from: IpAddr,
        now: Now,
    ) -> Result<IdentifyOutcome, Denial> {
        if let Some(token) = credentials.token() {
            let mut state = self.0.state.borrow_mut();
            return match self.resolve_token_user(&mut state, token, now, &self.identities().load())
            {
                Ok(verified) => Ok(IdentifyOutcome::User(Rc::clone(&verified.claims))),
                Err(TokenError::UnknownKey) => Ok(IdentifyOutcome::NeedsKeyRefresh),
                Err(TokenError::Denied(denial)) => Err(denial),
            };
        }

        match (credentials.username, credentials.password) {
            (Some(name), Some(password)) => {
                Ok(match self.screen_password((name, password), from, now.tick_ms) {
                    Some(user) => IdentifyOutcome::User(Rc::new(Claims::for_password_login(user))),
                    None => IdentifyOutcome::NeedsPasswordCheck,
                })
            }
            // An SDK whose login has failed sends its requests without credentials.
            (None, None) if self.0.logins.may_lack_token(from, now.tick_ms) => {
                Err(Denial::LoginIncomplete)
            }
            _ => Err(Denial::BadCredentials),
        }
    }

    fn resolve_token_user(
        &self,
        state: &mut State,
        token: &str,
        now: Now,
        identities: &Identities,
    ) -> Result<Rc<VerifiedToken>, TokenError> {
        let now_s = now.unix_ms / 1_000;
        self.refresh_signer(state, identities);
        // Treat a revoked cache entry as a miss: a token that is not bound to a password may still
        // be valid after the user's password has changed.
        let cached = state.tokens.get(token).filter(|cached| !cached.is_revoked(identities));
        let verified = match cached {
            Some(cached) if cached.claims.expires_s < now_s => {
                return Err(TokenError::Denied(Denial::Expired));
            }
            Some(cached) => cached,
            None => self.verify_and_cache(state, token, now, identities)?,
        };

        if verified.uses_accepted_key {
            self.0.policy.keys.record_accepted_key_use(now_s);
        }
        Ok(verified)
    }

    fn verify_and_cache(
        &self,
        state: &mut State,
        token: &str,
        now: Now,
        identities: &Identities,
    ) -> Result<Rc<VerifiedToken>, TokenError> {
        let Signers { signing, accepted } = &state.signers;
        let uses_accepted_key =
            accepted.as_ref().is_some_and(|it| it.subject(token).is_some()) && accepted != signing;
        let signer = if uses_accepted_key { accepted } else { signing };

        let claims = match token.starts_with(api_token::TEXT_PREFIX) {
            true => Claims::from_api_token(token, identities, now.unix_ms / 1_000),
            false => {
                self.bind_credential(self.verify_token(signer.as_deref(), token, now)?, identities)
            }
        };
        let claims = claims.map_err(TokenError::Denied)?;
        Ok(state.tokens.add_verified(token, &claims, uses_accepted_key))
    }

    /// Verifies a token issued by this server or by the OpenID Connect provider.
    fn verify_token(
        &self,
        signer: Option<&TokenSigner>,
        token: &str,
        now: Now,
    ) -> Result<Claims, TokenError> {
        let policy = &self.0.policy;
        let ours = match signer {
            Some(signer) => signer.verify(token, now.unix_ms / 1_000),
            None => Err(Denial::InvalidToken),
        };
        match (ours, &policy.oidc) {
            // This server and the provider use disjoint algorithms.
            (Err(Denial::BadAlgorithm), Some(oidc)) => oidc.verify(token, now),
            (Ok(claims), _) if !policy.has_local_users() && !claims.is_oidc() => {
                Err(TokenError::Denied(Denial::BadCredentials))
            }
            (ours, _) => ours.map_err(TokenError::Denied),
        }
    }

    /// Selects the keys again if one may have changed. If so, all tokens are verified again.
    fn refresh_signer(&self, state: &mut State, identities: &Identities) {
        let keys = &self.0.policy.keys;
        let version = keys.version();
        let versions = Some((version, identities.epoch()));
        if state.key_version == versions {
            return;
        }

        let before = std::mem::replace(&mut state.key_version, versions);
        let signers = keys.configured().resolve(identities.signing_key());
        if before.is_none_or(|(previous, _)| previous != version) || signers != state.signers {
            state.tokens.clear();
            state.signers = signers;
        }
    }

    /// Hashes a password on a password thread. Fails with `Denial::Busy` if its queue is too long.
    pub async fn hash_password(&self, password: Password) -> Result<Option<String>, Denial> {
        match self.run_on_worker(AuthJob::Hash(password)).await {
            Some(JobResult::Hashed(hash)) => Ok(hash),
            _ => Err(Denial::Busy),
        }
    }

    pub async fn login(
        &self,
        credentials: &Credentials<'_>,
        from: IpAddr,
    ) -> Result<Grant, Denial> {
        let ttl_s = self.0.policy.token_ttl_s;
        if !self.0.policy.is_enabled() {
            let user = credentials.username.unwrap_or_default().to_owned();
            let token = DISABLED_TOKEN.to_owned();
            return Ok(Grant { token, ttl_s, is_administrator: false, user, is_stored: false });
        }
        let claims = match self.verify_credentials(credentials, from).await {
            // A client may send its old token along with the new password.
            Err(Denial::Revoked | Denial::Expired | Denial::Forbidden)
                if credentials.password.is_some() =>
            {
                self.verify_credentials(&credentials.without_token(), from).await?
            }
            // An LDAP user's token is extended only after the directory verifies the password
            // again.
            Ok(claims)
                if self.is_ldap_user(&claims.user.name)
                    && credentials.token().is_some()
                    && credentials.password.is_some() =>
            {
                self.verify_credentials(&credentials.without_token(), from).await?
            }
            claims => claims?,
        };
        // Renewal keeps an external user's expiry, because this server is not notified when the
        // provider disables the user.
        let until_s =
            if has_reserved_prefix(&claims.user.name) { claims.expires_s } else { u64::MAX };
        self.issue_login(&claims.user, until_s)
    }

    fn issue_login(&self, user: &Subject, until_s: u64) -> Result<Grant, Denial> {
        let is_administrator = self.is_administrator(user);
        let now_s = self.now().unix_ms / 1_000;
        let expires_s = self.0.policy.token_expiry_s(now_s).min(until_s);
        let token = self.issue_token(user, expires_s)?;
        let is_stored = user.credential.is_some_and(|it| it != Fingerprint::ABSENT);
        let (ttl_s, user) = (expires_s.saturating_sub(now_s), user.name.to_string());
        Ok(Grant { token, ttl_s, is_administrator, user, is_stored })
    }

    pub async fn exchange_code(&self, grant: CodeGrant, from: IpAddr) -> Result<Grant, Denial> {
        match self.run_on_worker(AuthJob::Exchange { grant, from }).await {
            Some(JobResult::Exchanged(Ok(claims))) => self.issue_login(&claims.user, u64::MAX),
            Some(JobResult::Exchanged(Err(denial))) => Err(denial),
            _ => Err(Denial::Busy),
        }
    }

    /// The identity provider's metadata, fetched if it is not cached.
    pub async fn provider_metadata(&self) -> Result<Arc<ProviderMetadata>, Denial> {
        let oidc = self.0.policy.oidc.as_ref().ok_or(Denial::IdpUnreachable)?;
        if oidc.metadata().is_none() {
            self.run_on_worker(AuthJob::RefreshKeys).await.ok_or(Denial::Busy)?;
        }
        oidc.metadata().ok_or(Denial::IdpUnreachable)
    }

    /// Like [`Authenticator::identify_from_cache`], but also verifies passwords that are not
    /// cached.
    pub async fn verify_credentials(
        &self,
        credentials: &Credentials<'_>,
        from: IpAddr,
    ) -> Result<Rc<Claims>, Denial> {
        if !self.0.tables.is_ready() {
            return Err(Denial::Starting);
        }

        let login = credentials.username.zip(credentials.password);
        if let Some(login) = login.filter(|_| credentials.token().is_none()) {
            let user = self.verify_password(login, from).await?;
            return Ok(Rc::new(Claims::for_password_login(user)));
        }

        let identify = || self.identify_from_cache(credentials, from, self.now());
        let mut outcome = identify()?;
        if outcome == IdentifyOutcome::NeedsKeyRefresh {
            self.run_on_worker(AuthJob::RefreshKeys).await.ok_or(Denial::Busy)?;
            outcome = identify()?;
        }
        match outcome {
            IdentifyOutcome::User(claims) => Ok(claims),
            _ => Err(Denial::InvalidToken),
        }
    }

    pub fn is_administrator(&self, user: &Subject) -> bool {
        self.identities().load().is_administrator(user)
    }

    pub fn check_permission(
        &self,
        user: &Subject,
        action: Action,
        resource: &Resource<'_>,
    ) -> Result<(), Denial> {
        self.identities().load().authorize(user, action, resource)
    }

    pub fn is_enabled_for(&self, scope: Scope) -> bool {
        self.0.policy.is_enabled_for(scope)
    }

    /// Whether this is an LDAP or OpenID user, who has no local password.
    pub fn is_external_user(&self, user: &str) -> bool {
        self.0.policy.is_external_user(user)
    }

    pub fn is_ldap_user(&self, user: &str) -> bool {
        self.0.policy.directory.is_some() && user.starts_with(PREFIX)
    }

    pub fn counts(&self) -> AuthCounters {
        let (baselines_full, shared) =
            (self.0.baselines_full.get(), self.0.checks.joined_count.get());
        AuthCounters { baselines_full, shared, ..self.0.state.borrow().counts }
    }

    fn issue_token(&self, user: &Subject, expires_s: u64) -> Result<String, Denial> {
        let mut state = self.0.state.borrow_mut();
        self.refresh_signer(&mut state, &self.identities().load());
        Ok(state.signers.signing.as_ref().ok_or(Denial::NoSigningKey)?.issue(user, expires_s))
    }

    async fn run_on_worker(&self, work: AuthJob) -> Option<JobResult> {
        let now_ms = self.now().tick_ms;
        let ticket = {
            let mut state = self.0.state.borrow_mut();
            let is_for_provider = matches!(work, AuthJob::RefreshKeys | AuthJob::Exchange { .. });
            let Some(ticket) = state.client.submit(work, now_ms) else {
                state.counts.provider_queue_full += u64::from(is_for_provider);
                return None;
            };
            state.pending.insert(ticket, WorkerWaiter::default());
            ticket
        };
        let guard = TicketGuard { authenticator: self, ticket };
        poll_fn(|cx| {
            let mut state = self.0.state.borrow_mut();
            let Some(pending) = state.pending.get_mut(&guard.ticket) else {
                return Poll::Ready(None);
            };
            match pending.result.take() {
                Some(result) => Poll::Ready(Some(result)),
                None => {
                    pending.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }

    /// Wakes the tasks that wait for a worker's result or an identity table change, and returns
    /// their number. Called once per event-loop iteration.
    pub fn wake_waiting_tasks(&self) -> usize {
        let mut woken = self.wake_watchers();
        let mut state = self.0.state.borrow_mut();
        if state.client.has_no_unread_results() {
            return woken;
        }
        let mut wakers = Vec::new();
        while let Some((ticket, result)) = state.client.try_recv_result() {
            woken += 1;
            if let Some(pending) = state.pending.get_mut(&ticket) {
                pending.result = Some(result);
                wakers.extend(pending.waker.take());
            }
        }
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        woken
    }

    pub fn has_no_worker_jobs(&self) -> bool {
        self.0.state.borrow().client.has_no_unread_results()
    }

    pub fn now(&self) -> Now {
        self.0.state.borrow_mut().clock.start_iteration().now
    }
}

/// The principal that is sent to the policy service; anonymous if client authentication is off.
fn policy_principal(claims: Option<&Claims>, identities: &Identities) -> Rc<Principal> {
    let Some(Claims { user, .. }) = claims else { return Rc::default() };
    let roles = identities.roles_of(user).collect::<Vec<_>>().join(",");
    Rc::new(Principal { name: user.name.clone(), roles: roles.into() })
}

/// Removes a task's pending worker job entry when the task finishes or is cancelled.
struct TicketGuard<'a> {
    authenticator: &'a Authenticator,
    ticket: u64,
}

impl Drop for TicketGuard<'_> {
    fn drop(&mut self) {
        self.authenticator.0.state.borrow_mut().pending.remove(&self.ticket);
    }
}

#[cfg(test)]
mod tests;
