//! `NamingFuzzyWatchRequest`: starts or cancels a watch of the service names that match a pattern.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::{for_watch_pattern, text};
use crate::auth::resource::{Action, Resource, ResourceKind};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::limits::FUZZY_PATTERN_BYTES_MAX;
use crate::message::CoreRequest;
use crate::naming::check;
use crate::naming::check::Params;
use crate::naming::fuzzy::{Pattern, Watch};
use crate::naming::rules::NamingSettings;
use crate::response::naming::GrpcRejection;
use crate::validate::naming::check_params;
use nacre_proto::naming::FuzzyWatchRequest;

/// A watch or cancel operation, with the namespace that determines which core handles it.
#[derive(Debug, PartialEq)]
pub(super) enum FuzzyOp {
    Watch { namespace: Box<str>, watch: Box<Watch> },
    Cancel { namespace: Box<str>, pattern: Box<str> },
}

impl UnaryRequest for FuzzyWatchRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        Some((Action::Read, for_watch_pattern(text(&self.group_key_pattern), ResourceKind::Naming)))
    }

    fn creates_subscription(&self) -> bool {
        true
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let waiter = call.waiter;
        match check_fuzzy_watch_request(self, &home.cx.env.settings.naming)? {
            FuzzyOp::Watch { namespace, watch } => {
                let directory =
                    home.check_queue_capacity(home.cx.env.map.dir_owner(&namespace), turn)?;
                home.service_watches.watch(&mut home.cx, waiter.conn, &watch.pattern)?;
                home.cx.env.queues.send(directory, CoreRequest::Watch { waiter, watch }, turn);
            }
            FuzzyOp::Cancel { namespace, pattern } => {
                let directory =
                    home.check_queue_capacity(home.cx.env.map.dir_owner(&namespace), turn)?;
                home.service_watches.unwatch(&mut home.cx, waiter.conn, &pattern);
                home.cx.env.queues.send(directory, CoreRequest::Unwatch { waiter, pattern }, turn);
            }
        }
        Ok(None)
    }
}

/// Validates the request. Unlike Nacos, limits the pattern's length, to bound the stored state.
pub(super) fn check_fuzzy_watch_request(
    request: &FuzzyWatchRequest<'_>,
    rules: &NamingSettings,
) -> Result<FuzzyOp, GrpcRejection> {
    let text = request.group_key_pattern.as_deref().unwrap_or("");
    if text.len() > FUZZY_PATTERN_BYTES_MAX {
        let reason = check::too_long_message("groupKeyPattern", FUZZY_PATTERN_BYTES_MAX);
        return Err(GrpcRejection::invalid(&reason));
    }
    let watches = match request.watch_type.as_deref() {
        Some("WATCH") => true,
        Some("CANCEL_WATCH") => false,
        other => return Err(GrpcRejection::unsupported(other)),
    };
    let pattern = Pattern::parse(text).ok_or_else(|| {
        GrpcRejection::typed_invalid(
            "Param 'groupKeyPattern' is illegal, \
             it should be namespace>>groupPattern>>servicePattern",
        )
    })?;
    let namespace: Box<str> = pattern.namespace().into();
    check_params(&Params { namespace: Some(&namespace), ..Params::default() }, rules)?;
    let pattern: Box<str> = text.into();
    if !watches {
        return Ok(FuzzyOp::Cancel { namespace, pattern });
    }
    let known = request.received_group_keys.iter().flatten();
    let watch = Watch {
        pattern,
        known: known.map(|key| key.as_str().into()).collect(),
        initializing: request.initializing,
    };
    Ok(FuzzyOp::Watch { namespace, watch: Box::new(watch) })
}
