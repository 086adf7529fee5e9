//! Audit records of write requests on the administration socket.

use super::wire::{MemberChange, Request, UserChange};
use nacre_node::audit::{self, Request as AuditRequest, RequestSource};
use nacre_runtime::process::peer::PeerCredentials;
use nacre_shards::auth::Resource;
use nacre_shards::auth::identities::FIRST_ADMINISTRATOR;
use rustix::process::Pid;
use std::rc::Rc;

/// Starts the audit record of a request. Returns `None` if the request is not audited.
pub(super) fn start_record(request: &Request, peer: PeerCredentials) -> Option<Rc<AuditRequest>> {
    let (command, object) = match audit::is_enabled().then_some(request)? {
        Request::User(UserChange::Admin { .. }) => ("user", format!("user/{FIRST_ADMINISTRATOR}")),
        Request::User(
            UserChange::Add { name, .. }
            | UserChange::Password { name, .. }
            | UserChange::Remove { name },
        ) => ("user", format!("user/{name}")),
        Request::Member(_) | Request::UnblockLocks => ("cluster", String::new()),
        Request::ConfirmKubernetesDeletions => ("kubernetes", String::new()),
        Request::Status
        | Request::Store
        | Request::Services(_)
        | Request::Clients(_)
        | Request::Configs(_)
        | Request::Users
        | Request::Backup
        | Request::Trace(_)
        | Request::Events(_) => return None,
    };
    let source = RequestSource {
        api: "admin",
        route: format!("nacre {command}"),
        peer: format!("pid:{}", Pid::as_raw(peer.pid)),
        from: "local".to_owned(),
        ..RequestSource::default()
    };
    let audited = AuditRequest::new(source, true);
    let user = format!("uid:{}", peer.uid.as_raw());
    audited.set_authorization(&user, &Resource::Named(&object), None);
    Some(audited)
}

pub(super) fn audit_member_change(change: &MemberChange) {
    let (operation, address, replaces) = match change {
        MemberChange::Add { address, replaces } => ("member.add", address, replaces.as_ref()),
        MemberChange::Remove { address } => ("member.remove", address, None),
        MemberChange::TransferLeader { address } => ("member.transfer_leader", address, None),
    };
    let detail = replaces.map(|other| format!("replaces={other}")).unwrap_or_default();
    audit::describe_change(operation, format!("member/{address}"), detail);
}
