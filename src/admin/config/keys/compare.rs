//! Compares the keys of two configs, or of two namespaces.

use super::source::{Job, PageBudget, Source, authorize, parse_cursor, run_job};
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_keys::pairing::{self, Pair, Side};
use nacre_keys::report;
use nacre_messages::keys::{KeyComparison, KeyDiff, KeyDiffRequest};
use nacre_messages::requests::{CompareKeys, DiffKeys};
use nacre_node::memory;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::CallError;
use std::collections::BTreeSet;

/// The memory that pairing needs for one name.
const NAME_BYTES: usize = 512;

struct Scope {
    /// The source and the target.
    namespaces: [String; 2],
    group: Option<String>,
    /// Selects one config of the source.
    data_id: Option<String>,
    from: Pair,
}

pub async fn compare_configs(
    api: &Api,
    input: &Input<'_>,
    request: DiffKeys,
) -> HandlerResult<Encoded<KeyDiff>> {
    let KeyDiffRequest { before, after } = input.json_body()?;
    let before = authorize(api, input, before).await?;
    let after = authorize(api, input, after).await?;

    run_job(api, input, request.show_secrets, move |job| {
        Ok(diff(job, &mut job.load(before)?, &mut job.load(after)?))
    })
    .await
}

pub async fn compare_namespaces(
    api: &Api,
    input: &Input<'_>,
    request: CompareKeys,
) -> HandlerResult<Encoded<KeyComparison>> {
    let reader = ReadAccess::new(api, input);
    reader.require_configs(input, request.namespace.id())?;
    let with = request.with.trim();
    reader.require_configs(input, with)?;

    let [group, source, target] = parse_cursor(request.from.as_deref())?;
    let scope = Scope {
        namespaces: [request.namespace.id().to_owned(), with.to_owned()],
        group: request.group_name.as_deref().map(|it| it.trim().to_owned()),
        data_id: request.data_id.as_deref().map(|it| it.trim().to_owned()),
        from: Pair { group, source, target },
    };
    run_job(api, input, request.show_secrets, move |job| compare_page(job, &scope)).await
}

fn diff(job: &Job, before: &mut Source, after: &mut Source) -> KeyDiff {
    before.adopt_type(Some(after));
    after.adopt_type(Some(before));
    let old = before.parse();
    let new = after.parse();

    let mut diff = KeyDiff {
        before: job.describe(before, &old),
        after: job.describe(after, &new),
        same_text: before.text == after.text,
        ..KeyDiff::default()
    };
    if let (Ok(old), Ok(new)) = (old, new) {
        // A supplied text is a version under review, in which every new key is an addition.
        let compare =
            if before.is_stored && after.is_stored { report::differences } else { report::changes };
        diff.changes = compare(&old, &new, job.masking(&[before, after]));

        let differing = diff.changes.iter().filter(|it| it.after.is_some() || it.list.is_some());
        let differing =
            differing.filter_map(|it| new.find(&it.profile, it.list.as_ref().unwrap_or(&it.key)));
        diff.same = new.keys().len()
            - BTreeSet::from_iter(differing.map(|it| (&it.profile, &it.name))).len();
    }
    diff
}

/// The configs that the clients of a namespace receive, including linked ones.
fn list_names(job: &Job, namespace: &str) -> Vec<ConfigKey> {
    let index = job.tables.config_names();
    let range = index.namespace_range(namespace);
    let mut scan = index.scan(range.start);

    let own = range.map_while(|_| scan.next_name().map(|name| name.key()));
    own.chain(job.tables.linked_configs(&job.tables.sharing().rules(), namespace)).collect()
}

/// Pairs all names, so that a pair depends neither on the filters nor on the caller.
fn list_pairs(job: &Job, scope: &Scope) -> Result<Vec<Pair>, CallError> {
    let keys = scope.namespaces.each_ref().map(|namespace| list_names(job, namespace));
    let _memory = memory::reserve(NAME_BYTES * (keys[0].len() + keys[1].len()))?;
    let [source, target] = [0, 1].map(|side| {
        let names = keys[side].iter().map(|key| key.name()).map(|it| (it.group, it.data_id));
        Side::new(&scope.namespaces[side], &Vec::from_iter(names))
    });

    let mut pairs = pairing::pair(&source, &target);
    pairs.retain(|pair| {
        *pair >= scope.from
            && scope.group.as_ref().is_none_or(|group| *group == pair.group)
            && scope.data_id.as_ref().is_none_or(|data_id| *data_id == pair.source)
    });
    Ok(pairs)
}

fn compare_page(job: &Job, scope: &Scope) -> Result<KeyComparison, CallError> {
    let pairs = list_pairs(job, scope)?;
    let mut page = KeyComparison::default();
    let mut budget = PageBudget::start();

    for Pair { group, source, target } in &pairs {
        let keys = [
            ConfigKey::new(ConfigName { namespace: &scope.namespaces[0], group, data_id: source })?,
            ConfigKey::new(ConfigName { namespace: &scope.namespaces[1], group, data_id: target })?,
        ];
        if !keys.iter().all(|key| job.is_user_config(key)) {
            continue;
        }
        if !keys.iter().all(|key| job.reader.may_read_config(key)) {
            let is_visible = |key: &ConfigKey| {
                job.reader.may_read_config(key)
                    && job.tables.config_for_default_client(key.name()).is_some()
            };
            page.unreadable += usize::from(keys.iter().any(is_visible));
            continue;
        }

        // The cursor reveals names, so a page ends only at a readable pair.
        if page.same + page.pairs.len() > 0 && budget.is_spent() {
            page.next = Some(format!("{group}/{source}/{target}"));
            break;
        }

        let mut after = job.load_stored(keys[0].name())?;
        let mut before = job.load_stored(keys[1].name())?;
        let diff = diff(job, &mut before, &mut after);
        if report::is_equal(&diff) && scope.data_id.is_none() {
            page.same += 1;
        } else {
            budget.charge(&before, 0);
            budget.charge(&after, diff.changes.len());
            page.pairs.push(diff);
        }
    }
    Ok(page)
}
