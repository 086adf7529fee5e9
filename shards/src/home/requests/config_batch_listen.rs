//! `ConfigBatchListenRequest`: atomically compares the client's MD5s and registers its listeners.

use super::{Outcome, UnaryCall, UnaryRequest, permission};
use crate::auth::request::config_resource;
use crate::auth::resource::{Action, Resource, for_config_name};
use crate::config::md5::Md5;
use crate::config::table::linked::ServedConfig;
use crate::home::HomeState;
use crate::home::push::notify::Listener;
use crate::home::turn::Turn;
use crate::key::ConfigKey;
use crate::problems::Kind;
use crate::{response, validate};
use nacre_proto::config::{ConfigBatchListenRequest, ListenContext};
use nacre_proto::request::Request;

impl UnaryRequest for ConfigBatchListenRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        let first = self.contexts.as_deref().unwrap_or_default().first();
        Some((Action::Read, first.map_or(config_resource(&None, &None, &None), listened_resource)))
    }

    fn creates_subscription(&self) -> bool {
        true
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, _: &mut Turn<'_>) -> Outcome {
        let waiter = call.waiter;
        let tag = validate::config::validate_listen_tag(call.tag)?;
        let contexts = self.contexts.as_deref().unwrap_or_default();
        let mut names = Vec::with_capacity(contexts.len());
        for context in contexts {
            names.push(validate::config::listen_name(context, &home.cx.env.settings.config)?);
        }
        home.cx.env.counters.configs.listens += 1;
        if !self.listen {
            for name in names {
                home.listeners.subscriptions_mut().unlisten(
                    &mut home.cx,
                    waiter.conn,
                    &ConfigKey::from_valid(name),
                );
            }
            return Ok(Some(response::config::listen_response([].iter())));
        }
        home.listeners.subscriptions_mut().check_limits(&mut home.cx, waiter.conn, &names)?;
        let mut differences = Vec::new();
        let interest = home.listeners.interest().clone();
        for (context, name) in contexts.iter().zip(names) {
            let _guard = interest.guard(name);
            let config = home.cx.env.tables.resolve(name, |entry| {
                entry.match_gray(home.cx.conns.client_labels(waiter, tag).labels()).is_some()
            });
            let entry = config.as_ref().map(ServedConfig::entry);
            let served = entry.and_then(|entry| match entry.grays.is_empty() {
                true => entry.formal.as_ref(),
                false => entry.variant_for(home.cx.conns.client_labels(waiter, tag).labels()),
            });
            let client_md5 = context.md5.as_deref().unwrap_or("");
            let is_current =
                served.map_or(client_md5.is_empty(), |served| served.md5.eq_hex(client_md5));
            if config.is_none() {
                forget_miss(home, waiter.conn.slot, for_config_name(name));
            }
            let key = ServedConfig::requested_key(config.as_ref(), name);
            let blank_tenant = validate::config::is_blank_tenant(&context.tenant);
            drop(config);
            let listener = Listener::new(Md5::parse(client_md5), blank_tenant);
            let is_verified =
                home.listeners.listen(&mut home.cx, waiter.conn, &key, listener, is_current);
            if is_current {
                home.listeners.subscriptions_mut().release_window(&mut home.cx, waiter.conn, &key);
            } else {
                differences.push((context, (!is_verified).then_some(key)));
            }
        }
        if let Some(resources) = home.cx.conns.resources_mut(waiter) {
            resources.listen_tag = tag.map(Into::into);
            resources.config_use.record_listen(|| {
                !differences.is_empty()
                    && contexts.iter().all(|it| it.md5.as_deref().is_none_or(str::is_empty))
            });
        }
        let has_unverified = differences.iter().any(|(_, unverified)| unverified.is_some());
        if has_unverified
            && home.listeners.defer_listen_response(&mut home.cx, waiter, tag, &differences)
        {
            return Ok(None);
        }
        let verified = differences.iter().filter(|(_, unverified)| unverified.is_none());
        Ok(Some(response::config::listen_response(verified.map(|(context, _)| *context))))
    }
}

#[cold]
fn forget_miss(home: &HomeState, slot: u32, resource: Resource<'_>) {
    if let Some(report) = home.cx.conns.problem(slot, Kind::MissingConfig, resource) {
        home.cx.env.tables.local().problems().forget(&report);
    }
}

pub fn required_permissions<'r>(
    request: &'r Request<'_>,
) -> impl Iterator<Item = (Action, Resource<'r>)> + use<'r> {
    let contexts = match request {
        Request::ConfigBatchListen(listen) => listen.contexts.as_deref().unwrap_or_default(),
        _ => &[],
    };
    let only = if contexts.is_empty() { permission(request) } else { None };
    contexts.iter().map(|context| (Action::Read, listened_resource(context))).chain(only)
}

/// Removes the unauthorized configs from a batch listen request; ignores other request types.
/// Returns false if the batch had configs and all were removed.
pub fn retain_authorized_configs(
    request: &mut Request<'_>,
    mut is_allowed: impl FnMut(&Resource<'_>) -> bool,
) -> bool {
    let Request::ConfigBatchListen(request) = request else { return true };
    let Some(contexts) = request.contexts.as_mut().filter(|contexts| !contexts.is_empty()) else {
        return true;
    };
    contexts.retain(|context| is_allowed(&listened_resource(context)));
    !contexts.is_empty()
}

fn listened_resource<'r>(context: &'r ListenContext<'_>) -> Resource<'r> {
    config_resource(&context.tenant, &context.group, &context.data_id)
}
