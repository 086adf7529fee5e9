//! Checks that all nodes serve one history.
//!
//! Writers append tokens to one config with compare-and-swap, so its content is its own history.
//! Of any two contents that are ever served or acknowledged, one must be a prefix of the other. A
//! lost write, a split brain and a diverged replica all break that rule.

use crate::explorer::violation::{Invariant, Violation};
use nacre_testkit::testbed::endpoint::Endpoint;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

pub const DATA_ID: &str = "history";
pub const INITIAL_CONTENT: &str = "first.";
const WRITE_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Default)]
struct NodeExpectation {
    /// Incremented at each start of the node. An observation that spans a restart is ignored.
    incarnation: u64,
    is_outsider: bool,
    /// The minimum length of the config content that the node must serve once it is ready.
    required_len: usize,
}

#[derive(Default)]
pub struct History {
    /// The longest config content that any node has served or acknowledged.
    longest: String,
    /// For each node, the longest config content that it has served or acknowledged.
    served: HashMap<usize, String>,
    nodes: HashMap<usize, NodeExpectation>,
    tokens: u64,
    pub acknowledged: u64,
    pub violation: Option<Violation>,
}

impl History {
    pub fn committed_content(&self) -> &str {
        &self.longest
    }

    pub fn content_served_by(&self, node: usize) -> String {
        self.served.get(&node).cloned().unwrap_or_default()
    }

    /// Resets the history to the content `base`, since a recovery or restore may lose writes.
    pub fn truncate_to(&mut self, base: String) {
        self.longest = base;
        self.served.clear();
        for node in self.nodes.values_mut() {
            *node =
                NodeExpectation { incarnation: node.incarnation + 1, ..NodeExpectation::default() };
        }
    }

    /// Starts a new incarnation of the node, so that its in-flight responses are ignored.
    fn new_incarnation(&mut self, node: usize) -> &mut NodeExpectation {
        let expectation = self.nodes.entry(node).or_default();
        expectation.incarnation += 1;
        expectation
    }

    pub fn set_outside_cluster(&mut self, node: usize, is_outsider: bool) {
        self.new_incarnation(node).is_outsider = is_outsider;
    }

    pub fn require_latest_content(&mut self, node: usize) {
        self.new_incarnation(node).required_len = self.longest.len();
    }

    pub fn record_content(&mut self, node: usize, content: &str) -> Result<(), Violation> {
        if content.starts_with(&self.longest) {
            content.clone_into(&mut self.longest);
        } else if !self.longest.starts_with(content) {
            let common = content.bytes().zip(self.longest.bytes()).take_while(|(a, b)| a == b);
            let fork = content[..common.count()].rfind('.').map_or(0, |dot| dot + 1);
            let (own, other) = (&content[fork..], &self.longest[fork..]);
            let detail = format!("node {node} has the writes {own:.60}, but {other:.60} exist");
            return Err(Invariant::OneHistory.violation(detail));
        }
        let served = self.served.entry(node).or_default();
        if content.len() > served.len() {
            content.clone_into(served);
        }
        Ok(())
    }

    fn check_read(&mut self, node: usize, is_ready: bool, content: &str) -> Result<(), Violation> {
        let NodeExpectation { is_outsider, required_len: required, .. } = self.nodes[&node];
        if is_ready && is_outsider {
            return Err(Invariant::OneHistory.violation(format!("outsider {node} is ready")));
        }
        if is_ready && content.len() < required {
            let length = content.len();
            let detail = format!("node {node} is ready with {length} of {required} history bytes");
            return Err(Invariant::HealthSignals.violation(detail));
        }
        if is_outsider { Ok(()) } else { self.record_content(node, content) }
    }

    fn check_write(&mut self, node: usize, content: &str) -> Result<(), Violation> {
        if self.nodes[&node].is_outsider {
            let detail = format!("outsider {node} acknowledged a write");
            return Err(Invariant::OneHistory.violation(detail));
        }
        self.acknowledged += 1;
        self.record_content(node, content)
    }
}

/// One writer thread per node, and the history that all writers have observed.
#[derive(Default)]
pub struct Writers {
    history: Arc<Mutex<History>>,
    stop_flags: HashMap<usize, Arc<AtomicBool>>,
}

impl Writers {
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no writer has panicked")
    }

    /// Starts a writer for a newly started node, replacing the node's previous writer.
    pub fn start_writer(&mut self, node: usize, endpoint: Endpoint) {
        self.stop_writer(node);
        self.history().new_incarnation(node);
        let (history, stop) = (self.history.clone(), Arc::<AtomicBool>::default());
        self.stop_flags.insert(node, stop.clone());
        thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                read_and_append(&history, node, &endpoint);
                thread::sleep(WRITE_INTERVAL);
            }
        });
    }

    pub fn stop_writer(&mut self, node: usize) {
        if let Some(stop) = self.stop_flags.remove(&node) {
            stop.store(true, Ordering::Relaxed);
        }
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop_flags.values().for_each(|stop| stop.store(true, Ordering::Relaxed));
    }
}

fn read_and_append(history: &Mutex<History>, node: usize, endpoint: &Endpoint) {
    let lock = || history.lock().expect("no check has panicked");
    let incarnation = lock().nodes[&node].incarnation;
    let record = |check: &dyn Fn(&mut History) -> Result<(), Violation>| {
        let mut history = lock();
        if history.nodes[&node].incarnation == incarnation
            && let Err(violation) = check(&mut history)
        {
            history.violation.get_or_insert(violation);
        }
    };
    let is_ready = endpoint.is_ready();
    let Ok(config) = endpoint.read_with_md5(DATA_ID) else { return };
    let content = config.as_ref().map_or("", |(content, _)| content);
    record(&|history| history.check_read(node, is_ready, content));
    let Some((content, md5)) = config else { return };
    let appended = {
        let mut history = lock();
        history.tokens += 1;
        format!("{content}{}.", history.tokens)
    };
    if endpoint.publish_with(&[("casMd5", &md5)], DATA_ID, &appended).is_ok() {
        record(&|history| history.check_write(node, &appended));
    }
}

#[test]
fn history_check_accepts_stale_reads_and_rejects_forks() {
    let mut history = History::default();
    for content in ["first.1.", "first.1.3.", "first.", ""] {
        assert!(history.record_content(0, content).is_ok(), "{content}");
    }
    let violation = history.record_content(1, "first.1.4.").expect_err("write 3 is lost");
    assert_eq!(violation.to_string(), "OneHistory: node 1 has the writes 4., but 3. exist");
}
