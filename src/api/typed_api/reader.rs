//! The identity and read permissions of a stream's client.

use super::RpcError;
use nacre_auth::Scope;
use nacre_auth::authenticator::Authenticator;
use nacre_auth::credentials::Credentials;
use nacre_auth::ext_authz::{NamespaceAccess, Protocol};
use nacre_auth::token::Claims;
use nacre_node::reactor::task_calls::CallMetadata;
use nacre_shards::auth::{Action, Resource, ResourceKind, Subject, private};
use nacre_shards::key::ServiceKey;
use nacre_shards::problems::Client;
use std::net::IpAddr;
use std::rc::Rc;

#[derive(Clone)]
pub struct StreamAccess {
    authenticator: Authenticator,
    metadata: CallMetadata,
    peer: IpAddr,
    /// The authenticated user; `None` for an anonymous reader or if client authentication is off.
    user: Option<Subject>,
    /// The version of the user and permission tables at the last check.
    epoch: u64,
    /// The namespaces that the policy service allowed when the stream began.
    namespace_access: NamespaceAccess,
    /// The only namespaces that an anonymous reader may read.
    namespaces: Option<Rc<[String]>>,
}

impl StreamAccess {
    pub async fn new(
        authenticator: &Authenticator,
        metadata: CallMetadata,
        peer: IpAddr,
    ) -> Result<Self, RpcError> {
        Self::open(authenticator, metadata, peer, None).await
    }

    /// Creates access without credentials, limited to `namespaces`. The policy service may deny it.
    pub async fn anonymous(
        authenticator: &Authenticator,
        peer: IpAddr,
        namespaces: Rc<[String]>,
    ) -> Result<Self, RpcError> {
        Self::open(authenticator, CallMetadata::new(), peer, Some(namespaces)).await
    }

    async fn open(
        authenticator: &Authenticator,
        metadata: CallMetadata,
        peer: IpAddr,
        namespaces: Option<Rc<[String]>>,
    ) -> Result<Self, RpcError> {
        let authenticator = authenticator.clone();
        let (user, access) = (None, NamespaceAccess::default());
        let mut reader = Self {
            authenticator,
            metadata,
            peer,
            user,
            epoch: 0,
            namespace_access: access,
            namespaces,
        };
        let mut claims = None;
        reader.epoch = reader.authenticator.identities().load().epoch();
        if reader.namespaces.is_none() && reader.is_restricted() {
            claims = Some(reader.authenticate().await?);
            reader.user = claims.as_ref().map(|claims| claims.user.clone());
        }
        if reader.authenticator.ext_authz().is_some() {
            let from = (peer, Protocol::Grpc);
            let pending =
                reader.authenticator.namespace_access(claims.as_deref(), from, &[Action::Read]);
            reader.namespace_access = Box::pin(pending).await?;
        }
        Ok(reader)
    }

    fn credentials(&self) -> Credentials<'_> {
        let mut credentials = Credentials::default();
        self.metadata.iter().for_each(|(name, value)| credentials.add(name, value));
        credentials
    }

    async fn authenticate(&self) -> Result<Rc<Claims>, RpcError> {
        let credentials = self.credentials();
        let verified = self.authenticator.verify_credentials(&credentials, self.peer).await;
        Ok(self.authenticator.observe(verified, &credentials, || Client::at(self.peer))?)
    }

    /// Reports a watch of a whole namespace to the observe mode, before any event occurs.
    pub fn observe_namespace(&self, namespace: &str, kind: ResourceKind) {
        if let Some(user) = &self.user {
            self.authenticator.observe_listing(user, namespace, kind);
        }
    }

    /// Whether client authentication is on, so that permissions and AI resource privacy apply.
    pub fn is_restricted(&self) -> bool {
        self.authenticator.is_enabled_for(Scope::Clients)
    }

    pub async fn fail_when_revoked<T>(&self) -> Result<T, RpcError> {
        Err(self.authenticator.wait_until_revoked(self.user.as_ref()).await.into())
    }

    /// Completes when users or permissions have changed since the last
    /// [`StreamAccess::poll_permission_change`].
    pub async fn identities_changed(&self) {
        match self.is_restricted() {
            true => self.authenticator.identities_changed(self.epoch).await,
            false => std::future::pending().await,
        }
    }

    /// Whether permissions changed since the last call. Fails if the token is expired or revoked.
    pub fn poll_permission_change(&mut self) -> Result<bool, RpcError> {
        let epoch = self.authenticator.identities().load().epoch();
        if let Some(user) = &self.user {
            self.authenticator.check_not_revoked(user)?;
            let credentials = self.credentials();
            if credentials.token().is_some() && user.authentication_error().is_none() {
                let now = self.authenticator.now();
                self.authenticator.identify_from_cache(&credentials, self.peer, now)?;
            }
        }
        Ok(std::mem::replace(&mut self.epoch, epoch) != epoch && self.is_restricted())
    }

    pub fn is_hidden_from_user(&self, service: &ServiceKey) -> bool {
        let identities = self.authenticator.identities().load();
        self.is_restricted() && private::is_service_hidden(&identities, self.user.as_ref(), service)
    }

    /// Returns a test that is false for the namespaces in which [`Self::may_read`] allows nothing.
    /// It uses the permissions at the time of this call.
    pub fn namespace_filter(&self) -> impl Fn(&str) -> bool {
        let identities = self.authenticator.identities().load();
        let granted = self.user.as_ref().map(|user| identities.permissions_of(user));
        move |namespace| {
            self.namespaces.as_deref().is_none_or(|all| all.iter().any(|name| name == namespace))
                && self.namespace_access.may_read_in(namespace)
                && granted.as_ref().is_none_or(|granted| granted.may_read_namespace(namespace))
        }
    }

    pub fn may_read(&self, resource: &Resource<'_>) -> bool {
        let is_granted = match &self.user {
            Some(user) => self.authenticator.check_permission(user, Action::Read, resource).is_ok(),
            None if !self.is_restricted() => true,
            None => !self.authenticator.identities().load().is_private_ai_resource(resource),
        };
        let is_listed = |listed: &[String]| match resource {
            Resource::Item { namespace, .. } => listed.iter().any(|name| name == namespace),
            Resource::Named(_) => false,
        };
        self.namespace_access.allows(Action::Read, resource)
            && is_granted
            && self.namespaces.as_deref().is_none_or(is_listed)
    }
}
