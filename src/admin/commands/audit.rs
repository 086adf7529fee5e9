//! Audit records of administration requests.

use super::wire::{MemberChange, Request, UserChange};
use nacre_control::admin_channel::AdminCaller;
use nacre_node::audit::action::{Action, Object, ServerAction};
use nacre_node::audit::{self, Request as AuditRequest, RequestSource};
use nacre_runtime::process::peer::PeerCredentials;
use nacre_shards::auth::Resource;
use nacre_shards::auth::identities::FIRST_ADMINISTRATOR;
use rustix::process::Pid;
use std::rc::Rc;

/// Returns the command that sends a request, its object, and whether it changes something.
fn describe(request: &Request) -> (&'static str, String, bool) {
    let read = |command| (command, String::new(), false);
    match request {
        Request::User(UserChange::Admin { .. }) => {
            ("user", format!("user/{FIRST_ADMINISTRATOR}"), true)
        }
        Request::User(
            UserChange::Add { name, .. }
            | UserChange::Password { name, .. }
            | UserChange::Remove { name, .. },
        ) => ("user", format!("user/{name}"), true),
        Request::Member(_) | Request::UnblockLocks => ("cluster", String::new(), true),
        Request::ConfirmKubernetesDeletions => ("kubernetes", String::new(), true),
        Request::TestWebhooks { .. } => ("webhook", String::new(), true),
        Request::Status => read("status"),
        Request::Store
        | Request::Services(_)
        | Request::Clients(_)
        | Request::Configs(_)
        | Request::SubscriberCounts(_)
        | Request::ListenerCounts(_) => read("inspect"),
        Request::Users => read("user"),
        Request::Backup => read("backup"),
        Request::Trace(_) => read("trace"),
        Request::Events(_) | Request::Timeline(_) => read("events"),
    }
}

fn is_recorded() -> bool {
    audit::is_enabled() || audit::observer::is_installed()
}

fn new_record(source: RequestSource, user: &str, object: &str) -> Rc<AuditRequest> {
    let audited = AuditRequest::new(source, true);
    audited.set_from_operator();
    audited.set_authorization(user, &Resource::Named(object), None);
    audited
}

/// Starts the audit record of a request on the socket. Only changes are audited.
pub(super) fn start_record(request: &Request, peer: PeerCredentials) -> Option<Rc<AuditRequest>> {
    let (command, object, is_change) = describe(request);
    let source = RequestSource {
        api: "admin",
        route: format!("nacre {command}"),
        peer: format!("pid:{}", Pid::as_raw(peer.pid)),
        from: "local".to_owned(),
        ..RequestSource::default()
    };
    let user = format!("uid:{}", peer.uid.as_raw());
    (is_recorded() && is_change).then(|| new_record(source, &user, &object))
}

/// Starts the audit record of a request over HTTP. Returns `None` for a read, which is recorded at
/// once, because it may be a stream that lasts for days.
pub(super) fn start_remote_record(
    request: &Request,
    caller: AdminCaller,
) -> Option<Rc<AuditRequest>> {
    let (command, object, is_change) = describe(is_recorded().then_some(request)?);
    let source = RequestSource { route: format!("nacre {command}"), ..caller.source };
    let audited = new_record(source, &caller.user, &object);
    if is_change {
        return Some(audited);
    }

    let action =
        if *request == Request::Backup { ServerAction::Backup } else { ServerAction::Read };
    audited.set_action(Action::Server(action));
    audited.finish(200);
    None
}

pub(super) fn audit_member_change(change: &MemberChange) {
    let (action, address) = match change {
        MemberChange::Add { address, replaces } => {
            (ServerAction::AddMember { replaces: replaces.clone() }, address)
        }
        MemberChange::Remove { address } => (ServerAction::RemoveMember, address),
        MemberChange::TransferLeader { address } => (ServerAction::TransferLeader, address),
    };
    audit::describe_change(Action::Server(action), Object::Member(address.clone()));
}
