//! Previews a publish (`/v3/console/nacre/review`): the current version, syntax problems, the diff,
//! and a three-way merge if another user has published meanwhile.
//!
//! A review runs on the core's helper thread, and counts against the limit on concurrent searches.

mod hunks;

use super::history::{query_history, query_state};
use super::history_json;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_messages::requests::ReviewPublish;
use nacre_messages::review::{ConfigWrite, FormatProblem, MergePiece, PublishedVersion, Review};
use nacre_node::hooks::{encryption, format};
use nacre_node::jobs::{self, Deadline};
use nacre_reconcile::merge;
use nacre_shards::config::entry::Entry;
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::query::{HistoryRow, StateQuery, StateReply};
use nacre_shards::key::ConfigKey;
use nacre_shards::message::result::CallError;
use nacre_shards::validate;
use std::collections::HashSet;

const TEXT_BYTES_MAX: usize = 1024 * 1024;

/// Maximum history versions searched for the merge base.
const HISTORY_SEARCH_MAX: usize = 500;

/// Limits on the number and total size of the distinct non-gray versions read to preview a gray
/// release's promotion. Beyond either limit, every change in the release is a conflict.
const REPLACED_VERSIONS_MAX: usize = 32;
const REPLACED_BYTES_MAX: usize = 4 * TEXT_BYTES_MAX;

/// The merge base, and the versions between it and the published one.
struct MergeBase {
    text: String,
    replaced: Vec<String>,
}

impl MergeBase {
    fn new(text: String) -> Self {
        Self { text, replaced: Vec::new() }
    }
}

struct ReviewInput {
    config_type: String,
    draft: String,
    /// The old side of the diff: the published content, unless the request supplies one.
    before: String,
    /// The merge base. Set only if another version has been published since the draft was started.
    base: Option<MergeBase>,
}

/// Previews a publish. `content` is compared with `before` if given, else with the published text.
/// The merge base is the text `base`, the version `baseMd5`, or the version at the start of the
/// gray release `grayName`.
pub async fn review_publish(
    api: &Api,
    input: &Input<'_>,
    request: ReviewPublish,
) -> HandlerResult<Encoded<Review>> {
    let parts = request.config.to_array();
    let name = validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    let draft = check_size(&request.content, "content")?;
    validate::read::check_ready(&api.tables)?;
    let key = ConfigKey::new(name).map_err(CallError::from)?;
    let entry = api.tables.get(key.name()).filter(|entry| entry.formal.is_some());
    let published = entry.as_deref().map(plaintext_content).transpose()?.unwrap_or_default();
    let mut base = None;
    let mut deleted = None;
    let base_md5 = request.base_md5.as_deref().filter(|md5| !Md5::digest("").eq_hex(md5));
    if entry.is_none() || base_md5.is_some_and(|md5| !is_published_md5(entry.as_deref(), md5)) {
        let mut versions = read_history(api, input, &key).await?;
        versions.retain(|row| row.gray.is_none());
        deleted = versions.first().filter(|_| entry.is_none()).and_then(deletion);
        let base_row = base_md5.and_then(|md5| versions.iter().find(|row| row.md5.eq_hex(md5)));
        if let (Some(base_row), true) = (base_row, entry.is_some()) {
            base = load_history_content(api, &key, base_row.number).await?.map(MergeBase::new);
        }
    }
    if let (Some(name), Some(entry)) = (request.gray_name.as_deref(), &entry) {
        base = gray_release_merge_base(api, input, entry, name, draft).await?;
    }
    if let Some(text) = &request.base {
        base = Some(MergeBase::new(check_size(text, "base")?.to_owned()));
    }
    let sources = ReviewInput {
        config_type: request.r#type.clone().unwrap_or_default(),
        draft: draft.to_owned(),
        before: match &request.before {
            Some(before) => check_size(before, "before")?.to_owned(),
            None => published,
        },
        base,
    };
    let _searching = api.searches.acquire()?;
    let now = entry.as_deref().and_then(published_version);
    let job = move |deadline| {
        Some(Json::new(&Review { now, deleted, ..run_review(&sources, deadline)? }))
    };
    Ok(Encoded::buffered(jobs::run_with_deadline("review", job).await?))
}

fn check_size<'a>(text: &'a str, name: &str) -> Result<&'a str, CallError> {
    if text.len() <= TEXT_BYTES_MAX {
        return Ok(text);
    }
    let message =
        format!("'{name}' has {} bytes; the limit for a review is {TEXT_BYTES_MAX}", text.len());
    Err(CallError::invalid(message))
}

/// Computes the syntax problems, diff and merge; the last two are null if the published text is too
/// long. Returns `None` if the deadline interrupted the syntax check.
fn run_review(input: &ReviewInput, deadline: Deadline) -> Option<Review> {
    let ReviewInput { config_type, draft, before, base } = input;
    let problem = |problem: format::Problem| FormatProblem {
        line: problem.line,
        column: problem.column,
        why: problem.reason,
    };
    let problems = format::list_problems(config_type, draft, deadline);
    if deadline.has_passed() && !problems.is_empty() {
        return None;
    }
    let problems = problems.into_iter().map(problem).collect();
    let fits = before.len() <= TEXT_BYTES_MAX;
    let base = base.as_ref().filter(|base| fits && base.text.len() <= TEXT_BYTES_MAX);
    let merge =
        base.and_then(|base| merge::merge_chunks(&base.text, draft, before, &base.replaced));
    Some(Review {
        problems,
        changes: fits.then(|| hunks::diff_texts(before, draft)),
        merge: merge.map(|chunks| chunks.into_iter().map(merge_piece).collect()),
        now: None,
        deleted: None,
    })
}

fn merge_piece(chunk: merge::MergeChunk) -> MergePiece {
    match chunk {
        merge::MergeChunk::Merged { text } => MergePiece::Merged { text },
        merge::MergeChunk::Conflict { mine, theirs } => MergePiece::Conflict { mine, theirs },
    }
}

fn plaintext_content(entry: &Entry) -> Result<String, CallError> {
    let Some(formal) = &entry.formal else { return Ok(String::new()) };
    Ok(encryption::try_plaintext(entry.key.name().data_id, formal)?.into_owned())
}

fn is_published_md5(entry: Option<&Entry>, md5: &str) -> bool {
    let formal = entry.and_then(|entry| entry.formal.as_ref());
    formal.is_some_and(|formal| formal.md5.eq_hex(md5))
}

fn published_version(entry: &Entry) -> Option<PublishedVersion> {
    let formal = entry.formal.as_ref()?;
    let details = formal.details();
    let write = ConfigWrite {
        modify_time: formal.modified_ms,
        src_user: details.source_user.to_owned(),
        src_ip: details.source_ip.to_owned(),
    };
    Some(PublishedVersion {
        md5: formal.md5.to_hex(),
        r#type: details.config_type.to_owned(),
        write,
    })
}

/// The merge base of a gray release: the formal content when it began. `None` if the history does
/// not reach back that far, or if the release's content is no longer `content`.
async fn gray_release_merge_base(
    api: &Api,
    input: &Input<'_>,
    entry: &Entry,
    name: &str,
    content: &str,
) -> Result<Option<MergeBase>, CallError> {
    let data_id = entry.key.name().data_id;
    let Some(gray) = entry.gray(name) else { return Ok(None) };
    if encryption::try_plaintext(data_id, &gray.variant)? != content {
        return Ok(None);
    }
    let rows = read_history(api, input, &entry.key).await?;
    let is_start = |row: &HistoryRow| {
        row.operation == Operation::Insert && row.gray.as_ref().is_some_and(|it| *it.name == *name)
    };
    let Some(start) = rows.iter().position(is_start) else { return Ok(None) };
    // Each later history row of the non-gray config holds the content that its change replaced.
    let mut changes = rows[..start].iter().rev().filter(|row| row.gray.is_none());
    let text = match changes.next() {
        None => Some(plaintext_content(entry)?),
        Some(row) if row.operation == Operation::Insert => Some(String::new()),
        Some(row) => load_history_content(api, &entry.key, row.number).await?,
    };
    let Some(text) = text else { return Ok(None) };
    let mut seen = HashSet::new();
    let changes =
        changes.filter(|row| row.operation != Operation::Insert && seen.insert(row.md5.0));
    let numbers: Vec<_> = changes.map(|row| row.number).collect();
    // Without the history, assume one empty version, so that every line counts as changed.
    let replaced =
        load_history_contents(api, &entry.key, &numbers).await?.unwrap_or(vec![String::new()]);
    Ok(Some(MergeBase { text, replaced }))
}

/// Loads the contents of history rows; `None` if a row is gone or the contents exceed the limits.
async fn load_history_contents(
    api: &Api,
    key: &ConfigKey,
    numbers: &[u64],
) -> Result<Option<Vec<String>>, CallError> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for number in numbers {
        let Some(content) = load_history_content(api, key, *number).await? else { return Ok(None) };
        bytes += content.len();
        if all.len() == REPLACED_VERSIONS_MAX || bytes > REPLACED_BYTES_MAX {
            return Ok(None);
        }
        all.push(content);
    }
    Ok(Some(all))
}

/// The history of a config and its gray releases, newest first, without contents.
async fn read_history(
    api: &Api,
    input: &Input<'_>,
    key: &ConfigKey,
) -> Result<Vec<HistoryRow>, CallError> {
    let page = StateQuery::Page { key: key.clone(), number: 1, size: HISTORY_SEARCH_MAX };
    Ok(match query_history(api, input, page).await? {
        StateReply::Page { rows, .. } => rows,
        _ => Vec::new(),
    })
}

fn deletion(newest: &HistoryRow) -> Option<ConfigWrite> {
    if newest.operation != Operation::Delete {
        return None;
    }
    Some(ConfigWrite {
        modify_time: newest.at_ms,
        src_user: newest.source_user.to_string(),
        src_ip: newest.source_ip.to_string(),
    })
}

async fn load_history_content(
    api: &Api,
    key: &ConfigKey,
    number: u64,
) -> Result<Option<String>, CallError> {
    let StateReply::Row(Some(mut row)) =
        query_state(api, StateQuery::Row { key: key.clone(), number }).await?
    else {
        return Ok(None);
    };
    Ok(Some(history_json::take_config_state(&mut row)?.content))
}
