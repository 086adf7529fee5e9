//! Prompt writes: drafts, and the routes that publish and label without a draft.

use super::{KEY, Prompt, PromptContent, TemplateVariable};
use crate::bundle::read::select_version;
use crate::lifecycle::{Repository, ResourceType, parse_tags};
use crate::metrics::count_limit_reached;
use crate::naming::sha256_hex;
use crate::record::Record;
use crate::{Context, Error, Response, Result};
use serde_json::json;

/// Bytes reserved in a prompt's config for its key, version and MD5.
const ENVELOPE_BYTES: usize = 2_048;

async fn content_from_request(cx: &Context) -> Result<PromptContent> {
    let template = cx.required("template")?.to_owned();
    let variables: Vec<TemplateVariable> = cx.json_param("variables").await?.unwrap_or_default();
    if variables.iter().any(|variable| variable.name.trim().is_empty()) {
        return Err(Error::invalid("a variable has no name"));
    }
    Ok(PromptContent { template, variables })
}

fn set_metadata(cx: &Context, record: &mut Record) -> Result<()> {
    if let Some(description) = cx.param("description") {
        description.clone_into(&mut record.description);
    }
    if let Some(tags) = cx.param("bizTags") {
        record.biz_tags = parse_tags(tags)?;
    }
    Ok(())
}

/// Saves `content` as the version that `choose` adds or selects, and returns that version.
async fn save_version(
    cx: &Context,
    content: PromptContent,
    choose: impl Fn(&mut Record) -> Result<String>,
) -> Result<String> {
    let json = json!(content).to_string();
    let limit = cx.store().content_bytes_max(cx.namespace()).saturating_sub(ENVELOPE_BYTES);
    if json.len() > limit {
        count_limit_reached("content_bytes");
        let message = format!("the prompt has {} bytes; the limit is {limit}", json.len());
        return Err(Error::too_large(message));
    }
    let digest = sha256_hex(json.as_bytes());
    let change = |record: &mut Record| {
        let target = choose(record)?;
        set_metadata(cx, record)?;
        if let Some(version) = record.version_mut(&target) {
            version.extra.insert("digest".into(), digest.as_str().into());
            if let Some(message) = cx.param("commitMsg") {
                message.clone_into(&mut version.commit_message);
            }
        }
        Ok(target)
    };
    Ok(Repository::<Prompt>::new(cx).save(cx.required(KEY)?, content, change).await?.1)
}

pub async fn create_draft(cx: &Context) -> Result<Response> {
    let resources = Repository::<Prompt>::new(cx);
    let content = match (cx.param("template"), cx.param("basedOnVersion")) {
        (Some(_), Some(_)) => {
            return Err(Error::invalid("expected either template or basedOnVersion"));
        }
        (_, None) => content_from_request(cx).await?,
        (None, base) => {
            let record = resources.get(cx.required(KEY)?).await?;
            resources.read_content(&record, select_version(&record, base)?).await?
        }
    };
    let choose = |record: &mut Record| {
        let target = cx.param("targetVersion").map_or_else(|| record.next_patch(), str::to_owned);
        record.add_draft(&target)?;
        Ok(target)
    };
    Ok(Response::data(save_version(cx, content, choose).await?))
}

pub async fn update_draft(cx: &Context) -> Result<Response> {
    let choose = |record: &mut Record| {
        if record.is_empty() {
            return Err(Prompt::not_found(&record.name));
        }
        record.require_draft_version(cx.param("version"))
    };
    save_version(cx, content_from_request(cx).await?, choose).await?;
    Ok(Response::ok())
}

pub async fn publish(cx: &Context) -> Result<Response> {
    let version = cx.required("version")?;
    let choose = |record: &mut Record| {
        record.add_online(version, true)?;
        Ok(version.to_owned())
    };
    save_version(cx, content_from_request(cx).await?, choose).await?;
    Ok(Response::data(true))
}

pub async fn delete(cx: &Context) -> Result<Response> {
    Repository::<Prompt>::new(cx).delete(cx.required(KEY)?).await?;
    Ok(Response::data(true))
}

async fn update(cx: &Context, change: impl Fn(&mut Record) -> Result<()>) -> Result<Response> {
    Repository::<Prompt>::new(cx).update(cx.required(KEY)?, change).await?;
    Ok(Response::data(true))
}

pub async fn update_metadata(cx: &Context) -> Result<Response> {
    update(cx, |record| set_metadata(cx, record)).await
}

async fn set_label(cx: &Context, version: Option<&str>) -> Result<Response> {
    let label = cx.required("label")?;
    if label == "latest" {
        return Err(Error::invalid("the label latest is managed by the server"));
    }
    let change = |record: &mut Record| {
        let mut labels = record.labels.clone();
        match version {
            Some(version) => labels.insert(label.to_owned(), version.to_owned()),
            None => labels.remove(label),
        };
        record.set_labels(labels)
    };
    update(cx, change).await
}

pub async fn bind_label(cx: &Context) -> Result<Response> {
    set_label(cx, Some(cx.required("version")?)).await
}

pub async fn unbind_label(cx: &Context) -> Result<Response> {
    set_label(cx, None).await
}
