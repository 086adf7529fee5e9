//! `ConfigQueryRequest`: served from the shared tables, with no cross-core message or content copy.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::config_permission;
use crate::auth::resource::{Action, Resource, for_config_name};
use crate::config::change::observation::SignalKind;
use crate::config::config_use::NameHash;
use crate::config::entry::Entry;
use crate::config::gray::{Labels, RuleKind};
use crate::config::table::linked::ServedConfig;
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::problems::Kind;
use crate::problems::names::is_optional_config;
use crate::{response, validate};
use nacre_proto::config::ConfigQueryRequest;

impl UnaryRequest for ConfigQueryRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        config_permission(Action::Read, &self.tenant, &self.group, &self.data_id)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let is_starting = home.cx.conns.record_config_request(call.waiter.conn, turn.run_time_ms);

        let waiter = call.waiter;
        let op = validate::config::validate_query(self, &home.cx.env.settings.config)?;
        home.cx.env.counters.configs.queries += 1;
        let listens = home.listeners.subscriptions().has_listeners(&home.cx, waiter.conn);
        let find_gray = |entry: &Entry| {
            let client = home.cx.conns.client_labels(waiter, op.tag);
            // A query for a tag ignores the labels of the connection.
            let labels = client.labels();
            let connection = labels.connection.filter(|_| op.tag.is_none());
            let (labels, grays) = (Labels { connection, ..labels }, entry.grays_for_query(op.tag));
            grays.iter().position(|gray| gray.rule().matches(labels))
        };
        let config = home.cx.env.tables.resolve(op.name, |it| find_gray(it).is_some());
        let entry = config.as_ref().map(ServedConfig::entry);
        let gray = entry
            .filter(|entry| !entry.grays.is_empty())
            .and_then(|entry| Some(&entry.grays[find_gray(entry)?]));
        if is_starting
            && gray.is_some_and(|gray| gray.rule().kind == RuleKind::Rollout)
            && let Some(connection) = home.cx.conns.get(waiter.conn)
        {
            home.signals.record(SignalKind::InitialRead, connection.client_id(), turn.now.unix_ms);
        }

        // A query for a tag never returns the formal config.
        let formal = entry.and_then(|entry| entry.formal.as_ref()).filter(|_| op.tag.is_none());
        let (body, md5) = match gray.map(|gray| &gray.variant).or(formal) {
            Some(variant) => (response::config::query_response(variant), Some(variant.md5)),
            None => (response::config::not_found_response(op.tag), None),
        };
        if config.is_none() && !is_optional_config(op.name.group, op.name.data_id) {
            let (slot, resource) = (waiter.conn.slot, for_config_name(op.name));
            home.cx.record_problem(slot, Kind::MissingConfig, resource, turn.now.unix_ms);
        }
        let is_sent = home.cx.respond_if_fits(waiter, body, || for_config_name(op.name), turn);
        if is_sent && let Some(connection) = home.cx.conns.get_mut(waiter.conn) {
            let age_ms = connection.age_ms(turn.run_time_ms);
            let usage = &mut connection.resources.get_or_insert_default().config_use;
            let is_remembered = usage.record_read(NameHash::new(op.name), md5, age_ms);
            home.cx.env.counters.configs.reads_forgotten += u64::from(!is_remembered);
        }
        if listens && is_sent {
            let key = ServedConfig::requested_key(config.as_ref(), op.name);
            home.listeners.subscriptions_mut().record_queried_md5(waiter.conn, &key, md5);
        }
        Ok(None)
    }
}
