//! Authentication and authorization of calls and streams (`auth.md` 2 and 3).

use super::{RpcResult, TypedApi};
use nacre_auth::Scope;
use nacre_auth::credentials::Credentials;
use nacre_auth::ext_authz::Protocol;
use nacre_auth::token::Claims;
use nacre_node::problems::{self, DeniedRequest};
use nacre_node::reactor::task_calls::CallMetadata;
use nacre_runtime::executor::sleep;
use nacre_shards::auth::resource::for_service;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::message::call::RawName;
use nacre_shards::problems::{Client, Kind};
use nacre_shards::validate::call::validated_key;
use nacre_types::ResourceName;
use std::cell::OnceCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

/// How often a waiting call checks its token's expiry against the wall clock, which may jump.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(60);

pub struct Caller<'a> {
    pub api: &'a TypedApi,
    pub metadata: &'a CallMetadata,
    pub peer: IpAddr,
    /// The permission to recheck later; `None` for calls that do not wait, or if auth is off.
    pub grant: Option<&'a StreamGrant>,
}

/// What a stream was authorized to do, kept for revocation checks. Empty until it is authorized.
#[derive(Default)]
pub struct StreamGrant(OnceCell<GrantDetails>);

struct GrantDetails {
    claims: Rc<Claims>,
    action: Action,
    kind: ResourceKind,
    name: ResourceName,
}

impl Caller<'_> {
    /// Fails when the stream's user is revoked or loses the permission; never completes otherwise.
    pub async fn until_revoked<T>(&self) -> RpcResult<T> {
        let Some(StreamGrant(grant)) = self.grant else { return std::future::pending().await };
        let authenticator = &self.api.authenticator;
        loop {
            let epoch = authenticator.identities().load().epoch();
            if let Some(GrantDetails { claims, action, kind, name }) = grant.get() {
                let ResourceName { namespace, group, name } = name;
                authenticator.check_not_revoked(&claims.user)?;
                let resource = Resource::Item { namespace, group, kind: *kind, name };
                authenticator.check_permission(&claims.user, *action, &resource)?;
            }
            authenticator.identities_changed(epoch).await;
        }
    }

    /// Fails when the token that first authorized the call expires; never completes otherwise.
    pub async fn fail_at_token_expiry<T>(&self) -> RpcResult<T> {
        let Some(GrantDetails { claims, .. }) =
            self.grant.and_then(|StreamGrant(grant)| grant.get())
        else {
            return std::future::pending().await;
        };
        loop {
            let now_ms = self.api.authenticator.now().unix_ms;
            match claims.expires_s.saturating_mul(1_000).saturating_sub(now_ms) {
                0 => return Err(Denial::Expired.into()),
                left_ms => sleep(Duration::from_millis(left_ms).min(CLOCK_CHECK_INTERVAL)).await,
            }
        }
    }

    /// Checks the user's permission for a service. If authorization is off, this does nothing and
    /// leaves validating the name to the shard.
    pub async fn authorize_service(&self, action: Action, service: &RawName) -> RpcResult<()> {
        if self.api.is_auth_enabled() {
            self.authorize(action, &for_service(&validated_key(service, true)?)).await?;
        }
        Ok(())
    }

    /// Checks a permission and returns the user's name, which is empty if authentication is off.
    pub async fn authorize(&self, action: Action, resource: &Resource<'_>) -> RpcResult<String> {
        if !self.api.is_auth_enabled() {
            self.audit_authorization(action, resource, Ok(""));
            return Ok(String::new());
        }
        // Boxed, so that the futures of long-lived streams stay small.
        let user = Box::pin(self.check_access(action, resource)).await;
        self.audit_authorization(action, resource, user.as_deref().map_err(|denial| *denial));
        Ok(user.inspect_err(|denial| self.record_denial((action, *resource), *denial))?)
    }

    fn record_denial(&self, permission: (Action, Resource<'_>), denial: Denial) {
        // Clients such as `nacre agent` log in only after one of these responses.
        let kind = self.api.authenticator.classify_denial(&self.credentials(), false, denial);
        if matches!(kind, Some((Kind::NoCredentials | Kind::ExpiredToken, _))) {
            return;
        }

        let request = DeniedRequest {
            client: Client::at(self.peer),
            credentials: self.credentials(),
            has_access_key: false,
            permission: Some(permission),
        };
        problems::record_denial(
            self.api.tables.local().problems(),
            &self.api.authenticator,
            &request,
            denial,
        );
    }

    /// Checks the credentials alone, so that a large message is not decoded for an unknown caller.
    pub async fn authenticate(&self) -> Result<Option<Rc<Claims>>, Denial> {
        let unknown = Resource::Named("");
        let claims = self.verify_credentials().await;
        claims.inspect_err(|denial| self.audit_authorization(Action::Write, &unknown, Err(*denial)))
    }

    /// Checks the credentials of a call whose HTTP equivalent belongs to the admin API.
    pub async fn authenticate_operator(&self) -> Result<Option<Rc<Claims>>, Denial> {
        let authenticator = &self.api.authenticator;
        if !authenticator.is_enabled_for(Scope::Admin) {
            return self.authenticate().await;
        }

        let unknown = Resource::Named("");
        let claims =
            authenticator.verify_credentials(&self.credentials(), self.peer).await.map(Some);
        claims.inspect_err(|denial| self.audit_authorization(Action::Write, &unknown, Err(*denial)))
    }

    /// Verifies the call's credentials. Returns `None` if client authentication is off.
    async fn verify_credentials(&self) -> Result<Option<Rc<Claims>>, Denial> {
        let authenticator = &self.api.authenticator;
        if !authenticator.is_enabled_for(Scope::Clients) {
            return Ok(None);
        }
        let credentials = self.credentials();
        let verified = authenticator.verify_credentials(&credentials, self.peer).await;
        authenticator.observe(verified, &credentials, || Client::at(self.peer)).map(Some)
    }

    fn credentials(&self) -> Credentials<'_> {
        let mut credentials = Credentials::default();
        self.metadata.iter().for_each(|(name, value)| credentials.add(name, value));
        credentials
    }

    async fn check_access(
        &self,
        action: Action,
        resource: &Resource<'_>,
    ) -> Result<String, Denial> {
        let (authenticator, claims) = (&self.api.authenticator, self.verify_credentials().await?);
        if let Some(claims) = &claims {
            authenticator.check_permission(&claims.user, action, resource)?;
            // An observed stream counts as connected through the subject that its grant keeps.
            if claims.user.observer.is_some()
                && let Some(first) = self.grant.and_then(|StreamGrant(grant)| grant.get())
            {
                authenticator.check_permission(&first.claims.user, action, resource)?;
            }
            if let (Some(StreamGrant(grant)), &Resource::Item { namespace, group, kind, name }) =
                (self.grant, resource)
            {
                grant.get_or_init(|| {
                    let name = ResourceName::new(namespace, group, name);
                    GrantDetails { claims: claims.clone(), action, kind, name }
                });
            }
        }
        let from = (self.peer, Protocol::Grpc);
        authenticator.check_policy(claims.as_deref(), (action, resource), from).await?;
        Ok(claims.map_or_else(String::new, |claims| claims.user.name.to_string()))
    }
}
