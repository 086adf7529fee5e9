//! Generates `docs/settings.md` from the key table and checks that the committed page is current.

use nacre::settings::keys::{Key, NACOS_3_3_NAMES, documented};
use nacre_testkit::paths::repository;
use std::fs;

const UPDATE_COMMAND: &str =
    "NACRE_BLESS=1 cargo test --workspace --test server settings_reference";

/// Section titles with their key prefixes. A key belongs to the section with the longest match.
const SECTIONS: &[(&str, &[&str])] = &[
    ("General", &[""]),
    ("gRPC", &["nacos.remote.", "nacre.grpc.", "nacre.connection."]),
    (
        "HTTP and console",
        &["nacre.http.", "nacos.console.", "nacos.core.api.", "nacos.prometheus.", "management."],
    ),
    ("Authentication", &["nacos.core.auth.", "nacre.auth."]),
    ("TLS and mTLS", &["nacos.remote.server.rpc.tls.", "server.ssl."]),
    ("Naming", &["nacos.naming.", "nacre.naming.", "nacre.health."]),
    ("Configs", &["nacos.config.", "nacre.config.", "maxContent", "isCapacity", "default"]),
    ("Storage and backups", &["nacre.data", "nacre.store.", "nacre.backup."]),
    ("External database", &["db.", "spring.sql.", "spring.datasource.", "nacre.database."]),
    (
        "Cluster",
        &[
            "nacre.cluster.",
            "nacre.raft.",
            "nacos.standalone",
            "nacos.member.",
            "nacos.inetutils.",
            "nacos.core.member.",
            "nacos.core.address-server.",
            "address.server.",
        ],
    ),
    ("Config hooks", &["nacos.core.config.plugin.", "nacre.webhook."]),
    ("Rate limiting", &["nacos.plugin.control."]),
    (
        "AI registry",
        &[
            "nacos.ai.",
            "nacos.extension.ai.",
            "nacos.console.ai.",
            "nacos.plugin.ai-",
            "nacos.plugin.auth.nacos.anonymous.",
        ],
    ),
    ("Consul and Dapr", &["nacre.consul."]),
    ("DNS", &["nacre.dns.", "nacos.naming.dns."]),
    ("Service mesh", &["nacos.istio.", "nacos.extension.naming.istio.", "nacre.xds."]),
    ("Kubernetes", &["nacre.kubernetes.", "nacos.k8s."]),
];

fn section_title(key: &Key) -> &'static str {
    SECTIONS
        .iter()
        .flat_map(|(title, prefixes)| prefixes.iter().map(move |prefix| (*title, *prefix)))
        .filter(|(_, prefix)| key.name.starts_with(prefix))
        .max_by_key(|(_, prefix)| prefix.len())
        .expect("the empty prefix matches every key")
        .0
}

fn escape_markdown(text: &str) -> String {
    text.replace('|', "\\|").replace('*', "\\*").replace('<', "\\<")
}

fn render_setting_row(key: &Key) -> String {
    let newer =
        NACOS_3_3_NAMES.iter().filter(|(_, newer)| newer.name == key.name).map(|(name, _)| name);
    let aliases: Vec<_> = key.aliases.iter().chain(newer).map(|name| format!("`{name}`")).collect();
    let mut description = escape_markdown(key.help);
    if !aliases.is_empty() {
        description += &format!(" Also: {}.", aliases.join(", "));
    }
    let default =
        if key.default.is_empty() { "unset".into() } else { format!("`{}`", key.default) };
    format!(
        "| `{}` | {default} | {description} | {} |\n",
        key.name,
        escape_markdown(&key.value_type.describe())
    )
}

fn render_settings_page() -> String {
    let mut page = format!(
        "# Settings reference\n\n\
         Every key that has an effect. [Settings](operations.md#settings) describes files, \
         environment variables,\nprecedence and reloading.\n\n\
         Generated from `src/settings/keys.rs` by `{UPDATE_COMMAND}`.\n"
    );
    for (title, _) in SECTIONS {
        page += &format!("\n## {title}\n\n");
        page += "| Key | Default | Description | Values |\n|---|---|---|---|\n";
        page.extend(
            documented().filter(|key| section_title(key) == *title).map(render_setting_row),
        );
    }
    page
}

#[test]
fn settings_reference_doc_matches_the_key_table() {
    let (path, page) = (repository().join("docs/settings.md"), render_settings_page());
    if std::env::var_os("NACRE_BLESS").is_some() {
        fs::write(&path, &page).expect("write docs/settings.md");
    }
    let committed = fs::read_to_string(&path).expect("read docs/settings.md");
    assert!(committed == page, "docs/settings.md is stale; run `{UPDATE_COMMAND}`");
}
