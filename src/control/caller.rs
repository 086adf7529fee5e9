//! The permissions of the user for whom a controller acts.

use futures_util::future::LocalBoxFuture;
use nacre_shards::auth::Resource;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::result::CallError;

/// Decides what a user may see and change. Without authentication, everything is permitted.
pub trait Caller {
    /// The user's name; `None` without authentication.
    fn user(&self) -> Option<&str>;

    fn is_administrator(&self) -> bool;

    /// Whether the user may read the cluster's state, and all clients. Administrators may.
    fn is_on_call(&self) -> bool;

    fn may_read(&self, resource: &Resource<'_>) -> bool;

    /// Whether the user may see the name and the clients of a resource: as its reader, or on call.
    fn may_see_clients_of(&self, resource: &Resource<'_>) -> bool;

    /// Whether the user may read anything in a namespace.
    fn may_read_in(&self, namespace: &str) -> bool;

    /// Whether the user may edit all services of a namespace, or with `None` of every namespace.
    fn may_write_all(&self, namespace: Option<&str>) -> bool;

    /// Whether the user may edit a service. Fails if the authorization service is unavailable.
    fn may_write<'a>(
        &'a self,
        service: &'a ServiceKey,
    ) -> LocalBoxFuture<'a, Result<bool, CallError>>;
}
