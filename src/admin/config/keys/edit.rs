//! Previews edits of the keys of one config.

use super::source::{Job, Source, authorize, run_job};
use crate::config::batch::with_attributes;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_keys::{Config, Error, report};
use nacre_messages::changes::ItemRequest;
use nacre_messages::keys::{KeyAction, KeyEdit, KeyEditRequest, KeyEditResult, KeyProblem};
use nacre_messages::requests::PreviewKeyEdits;
use nacre_node::hooks::encryption;
use nacre_node::telemetry::counter::Counter;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::message::result::CallError;
use serde::Deserialize;
use serde::de::IgnoredAny;

const EDITS_MAX: usize = 1_000;

/// Counts the edits without allocating them.
#[derive(Deserialize)]
struct RequestSize {
    #[serde(default)]
    edits: Vec<IgnoredAny>,
}

/// A new content, or the reasons why there is none.
pub type Outcome = Result<String, Vec<KeyProblem>>;

pub fn refusal(error: Error) -> Vec<KeyProblem> {
    vec![report::problem(&error, None)]
}

pub async fn preview_edits(
    api: &Api,
    input: &Input<'_>,
    request: PreviewKeyEdits,
) -> HandlerResult<Encoded<KeyEditResult>> {
    if input.json_body::<RequestSize>()?.edits.len() > EDITS_MAX {
        api.metrics.inc(Counter::LimitConfigKeys);
        return Err(CallError::invalid(format!("too many edits: the limit is {EDITS_MAX}")).into());
    }

    let KeyEditRequest { target, source, edits } = input.json_body()?;
    let is_complete = |edit: &KeyEdit| match edit.action {
        KeyAction::Set | KeyAction::SetJson => edit.value.is_some(),
        KeyAction::Copy => source.is_some(),
        KeyAction::Remove => true,
    };
    if !edits.iter().all(is_complete) {
        return Err(CallError::invalid("set and set-json need a value, and copy a source").into());
    }

    let target = authorize(api, input, target).await?;
    let source = match source {
        Some(source) => Some(authorize(api, input, source).await?),
        None => None,
    };

    run_job(api, input, request.show_secrets, move |job| {
        let source = source.map(|source| job.load(source)).transpose()?;
        let mut target = job.load(target)?;
        target.adopt_type(source.as_ref());

        let outcome = apply_edits(job, &target, source.as_ref(), &edits);
        Ok(preview(job, &target, source.as_ref(), &target.parse(), outcome))
    })
    .await
}

fn apply_edits(job: &Job, target: &Source, source: Option<&Source>, edits: &[KeyEdit]) -> Outcome {
    let stays_encrypted = encryption::uses_encryption(&target.file.data_id);
    if source.is_some_and(Source::is_encrypted) && !stays_encrypted {
        return Err(refusal(Error::EncryptedSource));
    }

    // A text without keys can only be copied as a whole.
    let text = source.filter(|it| !it.is_ciphertext && edits.is_empty() && !target.file.exists);
    if let Some(source) = text.filter(|it| it.parse().is_err()) {
        return Ok(source.text.clone());
    }

    let format = target.format().map_err(refusal)?;
    let origin =
        source.map_or_else(|| Config::parse(format, ""), Source::parse).map_err(refusal)?;

    // A new config that receives every key also receives the comments.
    let is_whole_copy =
        !target.file.exists && origin.format() == format && copies_all(edits, &origin);
    if let Some(source) = source.filter(|_| is_whole_copy) {
        return Ok(source.text.clone());
    }

    let edits = match edits.iter().all(|it| it.action == KeyAction::Remove) {
        true => &target.parse().map_err(refusal)?.order_removals(edits),
        false => edits,
    };

    let mut text = target.text.clone();
    let mut refused = Vec::new();
    // After the deadline, `run_job` discards the result.
    for KeyEdit { action, profile, key, value } in
        edits.iter().take_while(|_| !job.deadline.has_passed())
    {
        let config =
            Config::parse(format, &text).map_err(refusal)?.in_namespace(&target.file.namespace_id);
        let value = value.as_deref().unwrap_or_default();
        let edited = match action {
            KeyAction::Set => config.set(profile, key, value),
            KeyAction::SetJson => config.set_json(profile, key, value),
            KeyAction::Remove => config.remove(profile, key),
            KeyAction::Copy => config.copy(&origin, profile, key),
        };
        match edited {
            Ok(new) => text = new,
            Err(error) => refused.push(report::problem(&error, Some(key))),
        }
    }
    if refused.is_empty() { Ok(text) } else { Err(refused) }
}

fn copies_all(edits: &[KeyEdit], source: &Config<'_>) -> bool {
    let copies = edits.iter().map(|it| (it.action, &it.profile, &it.key));
    copies.eq(source.keys().iter().map(|it| (KeyAction::Copy, &it.profile, &it.name)))
}

/// Describes what a new content would change, or why it cannot be written.
pub fn preview(
    job: &Job,
    target: &Source,
    source: Option<&Source>,
    old: &Result<Config<'_>, Error>,
    outcome: Outcome,
) -> KeyEditResult {
    let mut result = KeyEditResult { file: job.describe(target, old), ..KeyEditResult::default() };
    let content = match outcome {
        Ok(content) if content == target.text => return result,
        Ok(content) => content,
        Err(refused) => return KeyEditResult { refused, ..result },
    };

    if let Ok(old) = old
        && let Ok(new) = Config::parse(old.format(), &content)
    {
        let new = new.in_namespace(&target.file.namespace_id);
        let masking = job.masking(&[target]);
        result.changes = report::changes(old, &new, masking);
        result.duplicate_rule_ids = report::new_duplicate_rule_ids([old, &new]);
        if let Some(Ok(source)) = source.map(Source::parse) {
            result.unresolved = report::unresolved_placeholders(&source, [old, &new], masking);
        }
    }

    let is_mirror = job.tables.sharing().rules().mirror(&target.file.namespace_id).is_some();
    match result.file.rollout {
        _ if is_mirror && target.is_stored => result.refused = refusal(Error::Mirrored),
        Some(change) => result.refused = refusal(Error::RollingOut(change)),
        None => result.item = Some(change_item(target, source, content)),
    }
    result
}

/// A publish replaces the attributes too, so the item repeats them. A new config takes those
/// of its source.
fn change_item(target: &Source, source: Option<&Source>, content: String) -> ItemRequest {
    let mut item = ItemRequest {
        group_name: target.file.group_name.clone(),
        data_id: target.file.data_id.clone(),
        content,
        ..ItemRequest::default()
    };

    let is_own = target.file.exists && target.file.linked_from.is_none();
    if is_own {
        item.base_md5 = target.file.md5.clone();
    }

    let model =
        if is_own { Some(target) } else { source.filter(|it| it.file.linked_from.is_none()) };
    let formal = model.and_then(|it| it.entry.as_ref()?.formal.as_ref());
    let mut attributes =
        formal.map_or_else(ConfigAttributes::default, |it| it.details().attributes());
    attributes.config_type = &target.config_type;
    // The new content is plain text.
    attributes.encrypted_data_key = "";

    with_attributes(item, attributes.non_blank())
}
