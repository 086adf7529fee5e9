//! Runs all kinds of config writers together, and checks that none undoes an acknowledged change
//! without a conflict or an explicit overwrite. `NACRE_WRITERS_SEED` selects the sequence of steps.
//!
//! A change appends a unique line to the content that its writer last saw, which is often outdated.
//! So each version in the history must keep the lines of its predecessor. The bridge and the
//! ConfigMap sync run concurrently with the steps.

mod steps;
mod stores;

use crate::kubernetes::support::{CONFIG_MAPS, CONFIGURATIONS, Namespace, request_ok, until};
use nacre_testkit::process::Process;
use nacre_testkit::random::Random;
use nacre_testkit::server::{Server, binary};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};
use stores::Store;

const DEFAULT_SEED: u64 = 1;

/// Each round runs every step once, in a random order.
const ROUNDS: usize = 6;

const SHARED_IDS: [&str; 3] = ["a.txt", "b.txt", "c.txt"];

struct Scenario {
    node: Server,
    /// The source server of the migration bridge.
    old: Server,
    kube: Namespace,
    random: Random,
    line_count: u32,
    /// The acknowledged edits of shared configs: store, data ID and line.
    edits: Vec<(Store, &'static str, String)>,
    overwrites: BTreeSet<String>,
    /// For each single-writer config: the writer, the store, and whether it must exist.
    private: BTreeMap<String, (&'static str, Store, bool)>,
    /// Per writer: the shared config that it has read for its next step, and the content it saw.
    last_reads: BTreeMap<&'static str, (&'static str, String)>,
    repository: BTreeMap<String, String>,
    prompt_versions: Vec<String>,
}

#[test]
fn concurrent_writers_never_undo_acknowledged_changes() {
    let Some(kube) = Namespace::create() else { return };
    let seed = std::env::var("NACRE_WRITERS_SEED")
        .map_or(DEFAULT_SEED, |it| it.parse().expect("a number"));
    println!("NACRE_WRITERS_SEED={seed}");
    let mut run = Scenario::new(kube, seed);
    let _bridge = run.set_up_shared_configs();
    for _ in 0..ROUNDS {
        let mut steps = steps::ALL.to_vec();
        while !steps.is_empty() {
            let (name, step) = steps.swap_remove(run.random.below(steps.len() as u64) as usize);
            println!("{name}");
            step(&mut run);
        }
    }
    // Check for lost lines now too, because resolving the conflicts would restore them.
    run.assert_nothing_lost();
    until("all stores have the same contents", || {
        SHARED_IDS.map(|id| run.merge_store_contents(id)) == [true; 3]
    });
    run.assert_nothing_lost();
}

impl Scenario {
    fn new(kube: Namespace, seed: u64) -> Self {
        let (node, old) = (kube.start_node(&["resources=NS=prod"]), Server::start());
        for (server, id) in [(&node, "prod"), (&node, "staging"), (&old, "prod")] {
            let namespace = format!("console/namespaces?customNamespaceId={id}&namespaceName={id}");
            request_ok(server, "POST", &namespace);
        }
        Self {
            node,
            old,
            kube,
            random: Random::new(seed),
            line_count: 0,
            edits: Vec::new(),
            overwrites: BTreeSet::new(),
            private: BTreeMap::new(),
            last_reads: BTreeMap::new(),
            repository: SHARED_IDS.map(|id| (id.to_owned(), "start\n".to_owned())).into(),
            prompt_versions: Vec::new(),
        }
    }

    /// Creates the shared configs in all stores, and checks that changes flow between them.
    fn set_up_shared_configs(&mut self) -> Process {
        assert!(self.try_apply_files(&self.repository), "the first apply");
        for id in SHARED_IDS {
            assert!(self.compare_and_swap(Store::Old, id, None, "start\n"));
        }
        let strategy = json!({"scope": "full", "syncDeletion": true});
        let spec = json!({"spec": {"nacosServer": {"namespace": "prod"}, "strategy": strategy}});
        self.kube.add(CONFIG_MAPS, "app", json!({ "data": self.repository }));
        self.kube.add(CONFIGURATIONS, "all", spec);
        let status = self.node.home().join("bridge.json");
        let mut command = Command::new(binary());
        command.args(["bridge", &self.old.address(), "--to", &self.node.address(), "--status"]);
        command.arg(&status).arg("--state").arg(self.node.home().join("bridge"));
        let bridge =
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let bridge = Process(bridge.expect("start the bridge"));
        until("the bridge has its baselines", || {
            let status = std::fs::read(&status).unwrap_or_default();
            serde_json::from_slice::<Value>(&status).is_ok_and(|it| it["without_baseline"] == 0)
        });
        until("the first sync", || {
            self.kube.get(CONFIGURATIONS, "all")["status"]["phase"] == "succeed"
        });
        for (store, id) in [(Store::Old, SHARED_IDS[0]), (Store::ConfigMap, SHARED_IDS[1])] {
            self.edit(store, id);
        }
        until("both edits are in all stores", || {
            let has = |store, id| self.read_config(store, id).is_some_and(|it| it != "start\n");
            Store::ALL
                .into_iter()
                .all(|store| has(store, SHARED_IDS[0]) && has(store, SHARED_IDS[1]))
        });
        bridge
    }

    /// Merges a config across all stores, as an operator would. Returns true if they were equal.
    fn merge_store_contents(&self, id: &str) -> bool {
        let contents =
            Store::ALL.map(|store| self.read_config(store, id).expect("a shared config"));
        let mut seen = BTreeSet::new();
        let lines = contents.iter().flat_map(|content| content.split_inclusive('\n'));
        let merged: String = lines.filter(|line| seen.insert(*line)).collect();
        let is_equal = contents.iter().all(|content| *content == contents[0]);
        for (store, content) in Store::ALL.into_iter().zip(&contents).filter(|_| !is_equal) {
            self.compare_and_swap(store, id, Some(content), &merged);
        }
        is_equal
    }

    fn assert_nothing_lost(&self) {
        for id in SHARED_IDS {
            // Read the stores before the history: a line reaches the node before a store drops it.
            let current =
                Store::ALL.map(|store| self.read_config(store, id).expect("a shared config"));
            let versions = self.content_history(id);
            for pair in versions.windows(2).filter(|pair| !self.overwrites.contains(&pair[1])) {
                let lost: Vec<_> =
                    pair[0].lines().filter(|line| !has_line(&pair[1], line)).collect();
                assert!(lost.is_empty(), "{id} lost {lost:?} to:\n{}", pair[1]);
            }
            for (store, _, line) in self.edits.iter().filter(|edit| edit.1 == id) {
                let mut contents = versions.iter().chain([&current[*store as usize]]);
                assert!(contents.any(|content| has_line(content, line)), "{id} lost {line}");
            }
        }
        for (id, (_, store, must_exist)) in &self.private {
            assert_eq!(self.read_config(*store, id).as_ref(), must_exist.then_some(id), "{id}");
        }
        for version in &self.prompt_versions {
            let prompt = self.prompt_api("GET", "version", &[("version", version)]);
            assert_eq!(prompt["template"], **version, "{prompt}");
        }
    }
}

fn has_line(content: &str, line: &str) -> bool {
    content.lines().any(|other| other == line)
}
