//! Turns a namespace of a backup into the source of an import.

use nacre_admin::backup_extract::BackedUpNamespace;
use nacre_remote::import::{Source, SourceKind, SourceNamespace};
use nacre_remote::plan::NamespaceDetails;
use nacre_remote::transfer::Incoming;
use nacre_remote::{Key, Metadata};
use nacre_shards::config::class::ConfigClass;
use nacre_shards::config::entry::Variant;
use nacre_shards::key::ConfigKey;

const NOT_IMPORTED: [&str; 2] = [
    "users, roles, permissions and tokens: an import from a backup changes no account",
    "the history, changes, persistent instances, quotas, links and networks: only `nacre restore` \
     brings them back",
];

pub fn to_source(
    id: &str,
    BackedUpNamespace { extract, policies, .. }: BackedUpNamespace,
) -> Source {
    let details = match extract.namespace {
        Some(it) => NamespaceDetails { name: it.name.into(), description: it.description.into() },
        None => NamespaceDetails { name: id.to_owned(), description: String::new() },
    };
    let mut namespace = SourceNamespace { details: Some(details), policies, ..Default::default() };

    let mut failures = Vec::new();
    for (key, variant) in &extract.configs {
        let key = to_key(key);
        if ConfigClass::new(&key.group, &key.data_id, variant.details().tags).is_user() {
            namespace.configs.insert(key, to_incoming(variant));
        } else {
            failures
                .push(format!("{key}: it belongs to the AI registry, whose owners are accounts"));
        }
    }

    let gray = |key| format!("the gray releases of {}: publish them again", to_key(key));
    let skipped =
        NOT_IMPORTED.map(str::to_owned).into_iter().chain(extract.gray_releases.iter().map(gray));
    Source {
        kind: SourceKind::Backup,
        namespaces: [(id.to_owned(), namespace)].into(),
        skipped: skipped.collect(),
        failures,
        mismatches: Vec::new(),
    }
}

fn to_key(key: &ConfigKey) -> Key {
    Key { group: key.name().group.to_owned(), data_id: key.name().data_id.to_owned() }
}

fn to_incoming(variant: &Variant) -> Incoming {
    let details = variant.details();
    Incoming {
        content: variant.content().into_owned(),
        metadata: Metadata {
            config_type: details.config_type.to_owned(),
            app: details.app_name.to_owned(),
            tags: details.tags.to_owned(),
            description: details.description.to_owned(),
            usage: details.usage.to_owned(),
            effect: details.effect.to_owned(),
            schema: details.schema.to_owned(),
        },
        data_key: Some(details.encrypted_data_key.to_owned()),
        inherits_attributes: false,
    }
}
