//! Generates the test kit's catalog from the server's tables, and checks that it is current.

use nacre_api::http_api::operation::{AuthRequirement, AuthTarget, Handler};
use nacre_api::http_api::{consul, route};
use nacre_shards::config::attributes::PARAMETERS;
use nacre_shards::config::function_mode::Module;
use nacre_testkit::catalog::{self, Action, CompatibilityLabel, Entry, Route, Trait, Verb};
use std::fs;

const UPDATE_COMMAND: &str = "NACRE_BLESS=1 cargo test --workspace --test server catalog_matches";

fn convert_verb(verb: route::Verb) -> Verb {
    match verb {
        route::Verb::Get => Verb::Get,
        route::Verb::Post => Verb::Post,
        route::Verb::Put => Verb::Put,
        route::Verb::Delete => Verb::Delete,
        route::Verb::Patch => Verb::Patch,
        route::Verb::Any => Verb::Any,
    }
}

fn convert_label(label: route::CompatibilityLabel) -> CompatibilityLabel {
    match label {
        route::CompatibilityLabel::Open => CompatibilityLabel::Open,
        route::CompatibilityLabel::Admin => CompatibilityLabel::Admin,
        route::CompatibilityLabel::Console => CompatibilityLabel::Console,
        route::CompatibilityLabel::Inner => CompatibilityLabel::Inner,
        route::CompatibilityLabel::None => CompatibilityLabel::None,
    }
}

fn traits(row: &route::Route) -> Vec<Trait> {
    let operation = row.operation;
    let candidates = [
        (Trait::ConfigModule, operation.module == Some(Module::Config)),
        (Trait::FiltersRows, operation.filters_rows),
        (Trait::IgnoresContextPath, row.ignores_context_path()),
        (Trait::NeedsOnlyLogin, operation.requirement == AuthRequirement::Authentication),
        (Trait::Unsupported, matches!(operation.handler, Handler::Unsupported(_))),
    ];
    candidates.into_iter().filter_map(|(name, applies)| applies.then_some(name)).collect()
}

/// Describes the route at `index` of its table.
fn describe(table: &[route::Route], index: usize) -> Route {
    let row = &table[index];
    let first = table[..index].iter().find(|other| std::ptr::eq(other.operation, row.operation));
    let action = row.access.map(|(action, _)| match action {
        route::Action::Read => Action::Read,
        route::Action::Write => Action::Write,
    });

    Route {
        verb: convert_verb(row.verb),
        path: row.path,
        label: convert_label(row.label),
        action,
        body_bytes_max: row.operation.body_bytes_max,
        traits: traits(row),
        alias_of: first.map(|first| (convert_verb(first.verb), first.path)),
        ai_name_field: if let AuthTarget::Ai(field) = row.target { Some(field) } else { None },
        parameters: Vec::new(),
    }
}

fn describe_all(table: &[route::Route]) -> impl Iterator<Item = Route> {
    (0..table.len()).map(|index| describe(table, index))
}

fn entries() -> Vec<Entry> {
    let mut entries = vec![Entry::ClusterVersion(nacre_shards::durable::version::SUPPORTED)];
    entries.extend(nacre_remote::variable::ALL.map(Entry::ClientVariable));
    entries.extend(PARAMETERS.map(Entry::ConfigAttribute).into_fields());
    entries.extend(nacre_api::typed_api::method_paths().map(Entry::TypedMethod));
    entries.extend(describe_all(nacre_admin::table::all_routes()).map(Entry::Route));
    entries.extend(describe_all(&nacre_ai::http_routes()).map(Entry::AiRoute));

    let consul: Vec<_> = consul::routes().copied().collect();
    for (route, row) in describe_all(&consul).zip(&consul) {
        let parameters = row.operation.parameters.to_vec();
        entries.push(Entry::ConsulRoute(Route { parameters, ..route }));
    }
    entries
}

#[test]
fn catalog_matches_the_server() {
    let line = |entry: &Entry| serde_json::to_string(entry).expect("JSON") + "\n";
    let text: String = entries().iter().map(line).collect();
    if std::env::var_os("NACRE_BLESS").is_some() {
        fs::write(catalog::file(), &text).expect("write the catalog");
    }

    let committed = fs::read_to_string(catalog::file()).expect("read the catalog");
    assert!(committed == text, "the test kit's catalog is stale; run `{UPDATE_COMMAND}`");
}
