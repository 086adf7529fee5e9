//! Audit records of typed calls that write.

use super::access::Caller;
use super::{METHODS, Op, RpcResult};
use nacre_auth::Credentials;
use nacre_node::audit::{self, Request, RequestSource};
use nacre_node::grpc_api::audit::format_resource_params;
use nacre_shards::auth::{Action, Denial, Resource};
use nacre_transport::grpc::Status;
use std::net::IpAddr;
use std::rc::Rc;

/// Starts the audit record of a call. Returns `None` if the call is not audited.
pub(super) fn start_audit_record(op: Op, peer: IpAddr) -> Option<Rc<Request>> {
    let is_durable = match op {
        Op::Publish | Op::Remove | Op::Batch | Op::SaveChange | Op::ActOnChange => true,
        Op::Register | Op::Deregister | Op::Renew | Op::Hold => false,
        Op::AcquireLock | Op::RenewLock | Op::ReleaseLock => false,
        Op::GetLock | Op::GetChange | Op::ListChanges => return None,
        Op::Query | Op::List | Op::Subscribe | Op::Get | Op::Watch | Op::Events => return None,
    };
    let (path, ..) =
        audit::is_enabled().then(|| METHODS.iter().find(|method| method.1 == op))??;
    let (route_name, peer) = (path[1..].to_owned(), peer.to_canonical().to_string());
    let source = RequestSource {
        api: "typed",
        route: route_name,
        from: peer.clone(),
        peer,
        ..RequestSource::default()
    };
    Some(Request::new(source, is_durable))
}

/// Writes the audit record of a call, unless its commands have already been audited.
pub(super) fn finish_audit_record<T>(request: &Request, outcome: &RpcResult<T>) {
    request.finish(match outcome.as_ref().map_err(|error| error.status) {
        Ok(_) => 200,
        Err(Status::PermissionDenied | Status::Unauthenticated) => 403,
        Err(Status::Unavailable | Status::ResourceExhausted) => 503,
        Err(Status::Internal) => 500,
        Err(_) => 400,
    });
}

impl Caller<'_> {
    pub(super) fn audit_authorization(
        &self,
        action: Action,
        resource: &Resource<'_>,
        user: Result<&str, Denial>,
    ) {
        let Some(request) = (action == Action::Write).then(audit::current).flatten() else {
            return;
        };
        request.set_params(format_resource_params(resource));
        match user {
            Ok(user) => request.set_authorization(user, resource, None),
            Err(denial) => {
                let mut credentials = Credentials::default();
                self.metadata.iter().for_each(|(name, value)| credentials.add(name, value));
                let user = self.api.authenticator.denied_user_name(&credentials, denial);
                request.set_authorization(&user, resource, Some(denial));
            }
        }
    }
}
