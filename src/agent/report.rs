//! Tracks the agent's current problems and its metrics.

use crate::{LOG, log};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;

type Labels = Vec<(&'static str, &'static str)>;

/// Defines an enum whose variants are the values of a label.
macro_rules! label {
    ($(#[$doc:meta])* $type:ident { $($variant:ident: $name:literal),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $type { $($variant),* }

        impl $type {
            const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }
        }
    };
}

label! {
    Component {
        Server: "server",
        Login: "login",
        Config: "config",
        Service: "service",
        Check: "check",
        Registration: "registration",
        File: "file",
        Reload: "reload",
        Environment: "environment",
        Cache: "cache",
        Listener: "listener",
    }
}

label! {
    Event {
        Connected: "connected",
        LoggedIn: "logged_in",
        Registered: "registered",
        Deregistered: "deregistered",
        FileWritten: "file_written",
        Reloaded: "reloaded",
        ChildStarted: "child_started",
    }
}

label! {
    Limit {
        Watches: "watches",
        MessageBytes: "message_bytes",
        ResponseBytes: "response_bytes",
        Template: "template",
        CommandTimeout: "command_timeout",
        EnvironmentBytes: "environment_bytes",
        Connections: "connections",
        RedisCommandBytes: "redis_command_bytes",
        RedisSubscriptions: "redis_subscriptions",
        DnsResponseBytes: "dns_response_bytes",
        LogLines: "log_lines",
    }
}

#[derive(Default)]
pub struct Report {
    /// The current error of each component and subject. Settings and watches bound the subjects.
    problems: RefCell<BTreeMap<(Component, String), String>>,
    errors: Family<Labels, Counter>,
    events: Family<Labels, Counter>,
    limits: Family<Labels, Counter>,
}

impl Report {
    /// Records a failure. A repeat of the previous error is counted, but not logged.
    pub fn failure(&self, component: Component, subject: &str, error: impl Display) {
        self.errors.get_or_create(&vec![("component", component.name())]).inc();
        let (key, error) = ((component, subject.to_owned()), error.to_string());
        if self.problems.borrow_mut().insert(key, error.clone()).as_ref() != Some(&error) {
            tracing::warn!(target: LOG, subject, error, "{} error", component.name());
        }
    }

    pub fn mark_recovered(&self, component: Component, subject: &str) {
        if self.remove_problem(component, subject) {
            tracing::warn!(target: LOG, component = component.name(), subject, "recovered");
        }
    }

    /// Removes a problem from the report without logging. Returns whether the problem existed.
    pub fn remove_problem(&self, component: Component, subject: &str) -> bool {
        self.problems.borrow_mut().remove(&(component, subject.to_owned())).is_some()
    }

    pub fn clear_component(&self, component: Component) {
        self.problems.borrow_mut().retain(|(other, _), _| *other != component);
    }

    pub fn record_event(&self, event: Event, subject: &str) {
        self.events.get_or_create(&vec![("event", event.name())]).inc();
        tracing::info!(target: LOG, subject, "{}", event.name().replace('_', " "));
    }

    pub fn count_limit(&self, limit: Limit) {
        self.limits.get_or_create(&vec![("limit", limit.name())]).inc();
    }

    pub fn problems(&self) -> Vec<(Component, String, String)> {
        let problems = self.problems.borrow();
        problems.iter().map(|((kind, name), error)| (*kind, name.clone(), error.clone())).collect()
    }

    /// Renders the metrics as OpenMetrics text. `gauges` are extra (name, help, value) entries.
    pub fn render_metrics(&self, gauges: &[(&str, &str, i64)]) -> String {
        let mut registry = Registry::with_prefix("nacre_agent");
        let problems = Family::<Labels, Gauge>::default();
        for component in Component::ALL {
            let labels = vec![("component", component.name())];
            let count = self.problems.borrow().keys().filter(|(it, _)| it == component).count();
            problems.get_or_create(&labels).set(count as i64);
            self.errors.get_or_create(&labels).inc_by(0);
        }
        for event in Event::ALL {
            self.events.get_or_create(&vec![("event", event.name())]).inc_by(0);
        }
        for limit in Limit::ALL {
            self.limits.get_or_create(&vec![("limit", limit.name())]).inc_by(0);
        }
        let log_lines = vec![("limit", Limit::LogLines.name())];
        self.limits.get_or_create(&log_lines).inc_by(log::take_dropped_count());
        registry.register("problems", "Current problems", problems);
        registry.register("errors", "Failed operations", self.errors.clone());
        registry.register("events", "Completed operations", self.events.clone());
        registry.register("limit_hits", "Times that a limit was reached", self.limits.clone());
        for (name, help, value) in gauges {
            let gauge = Gauge::<i64>::default();
            gauge.set(*value);
            registry.register(*name, *help, gauge);
        }
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = prometheus_client::encoding::text::encode(&mut text, &registry);
        text
    }
}
