//! Reports what a starting member is waiting for, in `nacre status` and periodically in the log.

use crate::startup::cluster::Node;
use nacre_messages::health::Check;
use nacre_node::cluster::limits::WARN_INTERVAL;
use nacre_runtime::executor::{now, sleep};
use std::fmt::Display;
use std::time::{Duration, Instant};

pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Startup logs what it is waiting for only once it has waited this long.
const FIRST_WARNING_DELAY: Duration = Duration::from_secs(5);

/// A cluster that has had no leader for this many election timeouts is not merely electing one.
const LEADERLESS_ELECTIONS: u32 = 5;

/// Advice for a node that cannot become ready before its peers run and their names resolve.
pub const KUBERNETES_ADVICE: &str = "In Kubernetes, the StatefulSet needs \
    `podManagementPolicy: Parallel`, and its headless Service `publishNotReadyAddresses: true`";

const LOST_QUORUM_ADVICE: &str = "If most members have lost their data directories, as \
    recreated containers without volumes do, the quorum is permanently lost: stop all nodes, run \
    `nacre cluster recover` on a surviving member, and start the others with empty data \
    directories";

pub struct StartupProgress<'a> {
    node: &'a Node,
    warn_at: Instant,
    /// Since when the responding members have had no leader.
    leaderless_since: Option<Instant>,
    has_advised: bool,
}

impl<'a> StartupProgress<'a> {
    pub fn new(node: &'a Node) -> Self {
        let warn_at = now() + FIRST_WARNING_DELAY;
        Self { node, warn_at, leaderless_since: None, has_advised: false }
    }

    pub async fn report_and_sleep(&mut self, reason: impl Display) {
        let reason = format!("{reason}{}", self.describe_dns_error().unwrap_or_default());
        if now() >= self.warn_at {
            self.warn_at = now() + WARN_INTERVAL;
            tracing::warn!(target: "nacre::cluster::founding", %reason, "not ready yet");
        }

        self.node.shared.members.set_alert(Check::Startup, Some(reason));
        sleep(POLL_INTERVAL).await;
    }

    /// For a node that is not a voter yet. Adds the advice for a lost quorum where it may apply.
    pub async fn report_joining_and_sleep(&mut self, reason: impl Display) {
        self.leaderless_since =
            self.is_cluster_leaderless().then(|| self.leaderless_since.unwrap_or_else(now));
        let timeout = self.node.settings.timing.election * LEADERLESS_ELECTIONS;
        if self.leaderless_since.is_none_or(|since| now() < since + timeout) {
            return self.report_and_sleep(reason).await;
        }

        if !std::mem::replace(&mut self.has_advised, true) {
            self.warn_at = now();
        }
        self.report_and_sleep(format!("{reason}. {LOST_QUORUM_ADVICE}")).await;
    }

    /// Whether members respond, and none of them has a leader or is still loading its data.
    fn is_cluster_leaderless(&self) -> bool {
        let observations = self.node.prober.observations();
        let hellos = || observations.values().filter_map(|seen| seen.hello());

        hellos().any(|hello| hello.view.voters > 0)
            && !hellos().any(|hello| hello.has_quorum() || hello.view.is_loading)
    }

    /// A sentence about the first listed node whose name does not resolve.
    fn describe_dns_error(&self) -> Option<String> {
        self.node.settings.members.iter().find_map(|address| {
            let error = self.node.links.resolve_error(address)?;
            Some(format!(". The name of {address} does not resolve: {error}"))
        })
    }
}

impl Drop for StartupProgress<'_> {
    fn drop(&mut self) {
        self.node.shared.members.set_alert(Check::Startup, None);
    }
}
