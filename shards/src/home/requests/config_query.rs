//! `ConfigQueryRequest`: served from the shared tables, with no cross-core message or content copy.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::config;
use crate::auth::resource::{Action, Resource};
use crate::config::gray::Labels;
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::key::ConfigKey;
use crate::{response, validate};
use nacre_proto::config::ConfigQueryRequest;

impl UnaryRequest for ConfigQueryRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        config(Action::Read, &self.tenant, &self.group, &self.data_id)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, _: &mut Turn<'_>) -> Outcome {
        let waiter = call.waiter;
        let op = validate::config::query(self, &home.cx.env.settings.config)?;
        home.cx.env.counters.configs.queries += 1;
        let listens = home.listeners.notifications().has_listeners(&home.cx, waiter.conn);
        let slot = home.cx.env.config_tables.slot(op.name.slot());
        let Some(entry) = slot.get(op.name) else {
            drop(slot);
            if listens {
                home.listeners.notifications_mut().record_read(
                    waiter.conn,
                    &ConfigKey::from_valid(op.name),
                    None,
                );
            }
            return Ok(Some(response::config::not_found(op.tag)));
        };
        let gray = if entry.grays.is_empty() {
            None
        } else {
            let client = home.cx.conns.client_labels(waiter, op.tag);
            // A query for a tag ignores the labels of the connection.
            let labels = client.labels();
            let connection = labels.connection.filter(|_| op.tag.is_none());
            let (labels, grays) = (Labels { connection, ..labels }, entry.grays_for_query(op.tag));
            grays.iter().find(|gray| gray.rule().matches(labels)).map(|gray| &gray.variant)
        };
        // A query for a tag never returns the formal config.
        let formal = entry.formal.as_ref().filter(|_| op.tag.is_none());
        let (body, md5) = match gray.or(formal) {
            Some(variant) => (response::config::found(variant), Some(variant.md5)),
            None => (response::config::not_found(op.tag), None),
        };
        if listens {
            let key = entry.key.clone();
            drop(slot);
            home.listeners.notifications_mut().record_read(waiter.conn, &key, md5);
        }
        Ok(Some(body))
    }
}
