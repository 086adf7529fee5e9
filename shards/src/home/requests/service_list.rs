//! `ServiceListRequest`: a page of the service names of a group.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::private::HiddenItems;
use crate::auth::request::service_permission;
use crate::auth::resource::{Action, Resource};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::message::body::Body;
use crate::message::checked_call::CheckedCall;
use crate::message::result::CallResult;
use crate::naming::rules::NamingSettings;
use crate::response;
use crate::response::naming::GrpcRejection;
use crate::validate::naming::{RawServiceName, check_params};
use nacre_proto::naming::ServiceListRequest;
use nacre_proto::request::Kind;

impl UnaryRequest for ServiceListRequest<'_> {
    /// Requires permission on the whole group: the response lists it even if a service is named.
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        service_permission(Action::Read, &self.namespace, &self.group_name, &None)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let namespace = self.namespace.as_deref().unwrap_or_default();
        let identities = home.cx.env.tables.identities();
        let hidden = identities.load().hidden_items_by_user_name(call.author, namespace);
        let checked = check_request(self, &home.cx.env.settings.naming, hidden)?;
        home.send_read_call(call.waiter, checked, build_response, turn)
    }
}

/// Validates the request, and builds the call for the core that lists the service names.
pub fn check_request(
    request: &ServiceListRequest<'_>,
    rules: &NamingSettings,
    hidden: Option<HiddenItems>,
) -> Result<CheckedCall, GrpcRejection> {
    let name = RawServiceName::new(&request.namespace, &request.group_name, &request.service_name);
    check_params(&name.params(), rules)?;
    name.check_key_length()?;
    Ok(CheckedCall::Names {
        namespace: name.namespace().into(),
        group: name.group().into(),
        page_no: request.page_no,
        page_size: request.page_size,
        hidden,
    })
}

pub fn build_response(result: CallResult) -> Body {
    match result {
        CallResult::Names(page) => response::naming::service_list_response(&page),
        other => response::naming::failed_read_response(Kind::ServiceList, &other),
    }
}
