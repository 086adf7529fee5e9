//! The import order inside a crate, which the compiler does not check: the modules of the large
//! crates depend on each other in one direction, and import cycles between files stay small.

use super::{SourceFile, assert_no_violations, read_sources, repo_root};
use std::collections::{BTreeMap, BTreeSet};

/// The top-level modules of each crate. Each may import only those before it.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "shards/src",
        &[
            "application",
            "containers",
            "key",
            "time",
            "limits",
            "budget",
            "retention",
            "codec",
            "wheel",
            "health",
            "naming",
            "auth",
            "problems",
            "proxies",
            "storm",
            "presence",
            "absences",
            "config",
            "settings",
            "durable",
            "distro",
            "counts",
            "message",
            "response",
            "validate",
            "owner",
            "home",
            "inspect",
            "core_notifier",
            "shard",
        ],
    ),
    ("src", &["settings", "startup", "cli"]),
    (
        "src/node",
        &[
            "kms",
            "telemetry",
            "jobs",
            "memory",
            "rollout_scope",
            "audit",
            "problems",
            "rate_limit",
            "hooks",
            "probe",
            "grpc_api",
            "reactor",
            "cluster",
            "consistency",
        ],
    ),
    (
        "src/api",
        &[
            "identity_names",
            "names",
            "ownership",
            "denial",
            "registration",
            "changes",
            "console",
            "typed_api",
            "http_api",
        ],
    ),
    (
        "src/control",
        &[
            "fairness",
            "caller",
            "site_replication",
            "history_report",
            "node_checks",
            "context",
            "history_limits",
            "query",
            "verified_passwords",
            "admin_channel",
            "lookups",
            "watchers",
            "processes",
            "link_problems",
            "permission_preview",
            "network_preview",
            "audience",
            "health",
            "enforcement",
            "drain",
            "timeline",
            "service_status",
            "operator_edits",
            "alerts",
            "mirrors",
            "failover",
            "problems",
            "rollout",
            "applications",
            "query_table",
        ],
    ),
    (
        "src/admin",
        &[
            "top_k",
            "coded_error",
            "archive",
            "commands",
            "controllers",
            "auth",
            "namespace",
            "sharing",
            "site_routes",
            "naming_clients",
            "dead_services",
            "delivery",
            "drain_routes",
            "timeline_routes",
            "naming",
            "config",
            "change_routes",
            "backup_extract",
            "application_routes",
            "cluster",
            "console_api",
            "node_queries",
            "table",
        ],
    ),
];

fn crate_roots(sources: &[SourceFile]) -> Vec<&str> {
    let roots = sources.iter().filter_map(|source| source.path.strip_suffix("/lib.rs"));
    roots.filter(|root| root.starts_with("src") || root.starts_with("shards")).collect()
}

const CYCLE_FILES_MAX: usize = 6;

type ModulePath = Vec<String>;

/// Parses the `use` path or tree at the start of `text`. Returns the number of bytes consumed.
fn parse_use_tree(text: &str, prefix: &ModulePath, found: &mut Vec<ModulePath>) -> usize {
    let mut path = prefix.clone();
    let mut at = 0;
    loop {
        let rest = &text[at..];
        if rest.starts_with('{') {
            at += 1;
            while !text[at..].is_empty() && !text[at..].starts_with('}') {
                let skipped = text[at..].find(|char: char| !char.is_whitespace() && char != ',');
                at += skipped.unwrap_or(text.len() - at);
                if text[at..].starts_with('}') {
                    break;
                }
                let read = parse_use_tree(&text[at..], &path, found);
                at += read.max(1);
                if let Some(alias) = text[at..].strip_prefix(" as ") {
                    let name =
                        alias.find(|char: char| !is_identifier_char(char)).unwrap_or(alias.len());
                    at += " as ".len() + name;
                }
            }
            return at + 1;
        }
        let name = rest.find(|char: char| !is_identifier_char(char)).unwrap_or(rest.len());
        if name > 0 && &rest[..name] != "self" {
            path.push(rest[..name].to_owned());
        }
        at += name;
        if name == 0 || !text[at..].starts_with("::") {
            found.push(path);
            return at;
        }
        at += "::".len();
    }
}

fn is_identifier_char(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

/// Returns every `crate::` or `super::` path in a file, resolved from the crate's root.
fn intra_crate_paths(module: &ModulePath, text: &str) -> Vec<ModulePath> {
    let is_code = |line: &&str| !line.trim_start().starts_with("//");
    let code = text.lines().filter(is_code).collect::<Vec<_>>().join("\n");
    let mut found = Vec::new();
    for start in ["crate::", "super::"] {
        for (at, _) in code.match_indices(start) {
            let before = code[..at].chars().next_back();
            if before.is_some_and(|char| is_identifier_char(char) || char == ':') {
                continue;
            }
            let mut paths = Vec::new();
            parse_use_tree(&code[at..], &ModulePath::new(), &mut paths);
            for path in paths {
                let ups = path.iter().take_while(|name| *name == "super").count();
                let kept = module.len().saturating_sub(ups);
                let base = if ups > 0 { &module[..kept] } else { &[] };
                let rest = path.iter().skip(ups.max(1)).cloned();
                found.push(base.iter().cloned().chain(rest).collect());
            }
        }
    }
    found
}

/// The non-test files of a crate, by module path.
fn crate_modules(root: &str, sources: &[SourceFile]) -> BTreeMap<ModulePath, String> {
    let inner: Vec<_> =
        crate_roots(sources).into_iter().filter(|it| it.starts_with(&format!("{root}/"))).collect();
    let is_build_script = |path: &str| path.ends_with("/build.rs") || path.ends_with("/bundle.rs");
    let is_own = |source: &SourceFile| !source.is_under(&inner) && !is_build_script(&source.path);
    let to_module = |source: &SourceFile| {
        let path = source.path.strip_prefix(root)?.strip_prefix('/')?.strip_suffix(".rs")?;
        let path: ModulePath = path.split('/').map(str::to_owned).collect();
        let first = path[0].as_str();
        let is_test =
            path.iter().any(|name| name == "tests" || name == "fixture" || name == "model");
        let is_shipped = !is_test && !["lib", "main", "sim"].contains(&first) && is_own(source);
        is_shipped.then(|| (path, source.non_test_code().to_owned()))
    };
    sources.iter().filter_map(to_module).collect()
}

fn import_graph(
    modules: &BTreeMap<ModulePath, String>,
) -> BTreeMap<&ModulePath, BTreeSet<&ModulePath>> {
    let resolve = |path: &ModulePath| {
        let longest = (1..=path.len()).rev().find_map(|n| modules.get_key_value(&path[..n]));
        longest.map(|(resolve, _)| resolve)
    };
    let to_entry = |(module, text): (_, &String)| {
        let imported = intra_crate_paths(module, text);
        let others = imported.iter().filter_map(resolve).filter(|other| *other != module);
        (module, others.collect())
    };
    modules.iter().map(to_entry).collect()
}

#[test]
fn modules_follow_the_layer_order() {
    let sources = read_sources();
    let mut violations = Vec::new();
    for (root, layers) in LAYERS {
        let rank = |name: &str| layers.iter().position(|layer| *layer == name);
        for (module, imported) in import_graph(&crate_modules(root, &sources)) {
            let Some(own_rank) = rank(&module[0]) else {
                violations.push(format!("{root}/{} is missing from LAYERS", module[0]));
                continue;
            };
            for other in imported.iter().filter(|other| rank(&other[0]) > Some(own_rank)) {
                violations.push(format!(
                    "{root}: {} imports {}",
                    module.join("::"),
                    other.join("::")
                ));
            }
        }
    }
    assert_no_violations("imports that violate the order of LAYERS", &violations);
}

/// A change in one of these crates must not compile the other.
#[test]
fn api_and_control_do_not_depend_on_each_other_or_on_the_console() {
    let forbidden = [
        ("api", "control"),
        ("control", "api"),
        ("api", "console"),
        ("control", "console"),
        ("admin", "console"),
    ];
    for (name, other) in forbidden {
        let path = repo_root().join(format!("src/{name}/Cargo.toml"));
        let manifest = std::fs::read_to_string(path).expect("a manifest");
        assert!(!manifest.contains(&format!("nacre-{other}")), "{name} depends on {other}");
    }
}

#[test]
fn import_cycles_stay_small() {
    let sources = read_sources();
    let mut violations = Vec::new();
    for root in crate_roots(&sources) {
        let modules = crate_modules(root, &sources);
        let imports = import_graph(&modules);
        let reachable = |from: &ModulePath| {
            let (mut seen, mut pending) = (BTreeSet::new(), vec![from]);
            while let Some(module) = pending.pop() {
                pending.extend(imports[module].iter().filter(|other| seen.insert(**other)));
            }
            seen.into_iter().cloned().collect::<BTreeSet<ModulePath>>()
        };
        let all: BTreeMap<&ModulePath, BTreeSet<ModulePath>> =
            modules.keys().map(|module| (module, reachable(module))).collect();
        for (module, seen) in &all {
            let cycle: Vec<_> = seen.iter().filter(|other| all[other].contains(*module)).collect();
            if cycle.len() > CYCLE_FILES_MAX {
                let names: Vec<_> = cycle.iter().map(|path| path.join("::")).collect();
                violations.push(format!("{root}: {}", names.join(", ")));
            }
        }
    }
    violations.dedup();
    assert_no_violations("import cycles larger than CYCLE_FILES_MAX", &violations);
}

#[test]
fn nested_use_trees_are_parsed() {
    let module = vec!["a".to_owned(), "b".to_owned()];
    let text = "use crate::{c, d::{self, E as F, g::h}};\nuse super::i::J;\nlet k = crate::l::m();";
    let found: BTreeSet<_> =
        intra_crate_paths(&module, text).iter().map(|path| path.join("::")).collect();
    let expected = ["c", "d", "d::E", "d::g::h", "a::i::J", "l::m"].map(str::to_owned);
    assert_eq!(found, BTreeSet::from(expected));
}
