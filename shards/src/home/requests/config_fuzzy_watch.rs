//! `ConfigFuzzyWatchRequest`: starts or cancels a watch of the config names that match a pattern.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::{for_watch_pattern, text};
use crate::auth::resource::{Action, Resource, ResourceKind};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::validate;
use nacre_proto::config::ConfigFuzzyWatchRequest;

impl UnaryRequest for ConfigFuzzyWatchRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        Some((Action::Read, for_watch_pattern(text(&self.group_key_pattern), ResourceKind::Config)))
    }

    fn creates_subscription(&self) -> bool {
        true
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let op = validate::config::validate_fuzzy_watch(self, &home.cx.env.settings.config)?;
        home.scans.handle_fuzzy_op(&mut home.cx, call.waiter, op, &mut home.config_watches, turn)
    }
}
