//! Named gray releases, the beta variant (created by `betaIps`), and config details.

use nacre_api::http_api::config::detail::find_requested_config;
use nacre_api::http_api::config::write::{parse_publish, send_remove_request};
use nacre_api::http_api::config::{
    HandlerResult, NameParams, check_committed, config_not_found, render, success_response,
    write_source,
};
use nacre_api::http_api::input::{self, Input};
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, response};
use nacre_proto::code::Code;
use nacre_shards::config::gray::{BETA, LABEL_RULE_TYPE, TAG_PREFIX};
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{Call as ConfigCall, RawGrayRelease};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use nacre_transport::http1::{StatusCode, reply};
use serde_json::{Value, json};

/// The size of `his_config_info.gray_name` in Nacos' schema, in characters.
const DATABASE_NAME_CHARS_MAX: usize = 50;

/// The column `config_info_gray.gray_rule` holds 65,535 bytes, including the rule's other fields.
const DATABASE_EXPRESSION_BYTES_MAX: usize = 65_000;

/// Returns the details of a config without its content (v1 only).
pub fn get_config_without_content(api: &Api, input: &Input<'_>) -> HandlerResult {
    let entry = find_requested_config(api, input)?;
    let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    let json = formal.map_or(Value::Null, render::advanced_info_json);
    Ok(response::rest_result(json.to_string().as_bytes()))
}

/// Returns the beta variant. If there is none, v1 and the console get null, because the console's
/// editor always requests the beta first. Other callers get 404.
pub fn get_beta(api: &Api, input: &Input<'_>) -> HandlerResult {
    let entry = find_requested_config(api, input)?;
    let beta = entry.as_ref().and_then(|entry| Some((entry.key.name(), entry.gray(BETA)?)));
    if input.version == Version::V1 {
        let data = match beta {
            Some((name, beta)) => {
                let tenant = render::tenant_as_requested(input, name.namespace);
                let mut info = render::info_json(name, tenant, &beta.variant, false);
                info["betaIps"] = beta.rule().expression.into();
                render::json_with_content(info, name.data_id, &beta.variant)?
            }
            None => Value::Null.into(),
        };
        let result = data.prepend(r#"{"code":200,"message":"query beta ok","data":"#).raw("}");
        return Ok(result.into_reply(input.deadline)?);
    }
    if beta.is_none() && input.path.contains("/v3/console/") {
        return Ok(response::ok_envelope(b"null"));
    }
    let (name, beta) = beta.ok_or_else(config_not_found)?;
    Ok(render::gray_info_document(name, beta)?.into_reply(input.deadline)?)
}

/// Removes the beta variant; succeeds if there is none (`config.md` 20).
pub async fn stop_beta(api: &Api, input: &Input<'_>) -> HandlerResult {
    let mut request = NameParams::from_input(input)?.into_remove_request();
    request.tag = Some(BETA.into());
    send_remove_request(api, request, write_source(input)).await?;
    Ok(match input.version {
        Version::V1 => {
            reply::json(StatusCode::OK, r#"{"code":200,"message":"stop beta ok","data":true}"#)
        }
        version => success_response(version),
    })
}

pub fn get_gray(api: &Api, input: &Input<'_>) -> HandlerResult {
    let entry = find_requested_config(api, input)?;
    let name = gray_name(input)?;
    let release = entry.as_ref().and_then(|entry| Some((entry.key.name(), entry.gray(name)?)));
    let (config, gray) = release.ok_or_else(|| {
        CallError::new(
            ErrorKind::NotFound,
            Code::ResourceNotFound,
            "Config gray version not found.",
        )
    })?;
    Ok(render::gray_info_document(config, gray)?.into_reply(input.deadline)?)
}

pub async fn publish_gray(api: &Api, input: &Input<'_>) -> HandlerResult {
    let mut request = parse_publish(input)?;
    // Drop `tag` and `betaIps`, because only the gray rule may select the variant.
    request.addition.0.retain(|(key, _)| !matches!(key.as_str(), "tag" | "betaIps"));
    let name = gray_name(input)?;
    let expression = input.get_or_alias("grayMatchRuleExp", "grayRuleExp");
    let expression =
        expression.ok_or_else(|| input::missing_param("grayRuleExp", input.version))?;
    if api.info.database.is_some() {
        check_gray_column_sizes(name, expression)?;
    }
    let priority = i32::try_from(input.integer("grayPriority", 0)?)
        .map_err(|_| CallError::invalid("invalid grayPriority: expected a 32-bit integer"))?;
    let gray = Box::new(RawGrayRelease {
        name: name.into(),
        rule_type: input.get("grayType").unwrap_or(LABEL_RULE_TYPE).trim().into(),
        version: input.required("grayVersion")?.trim().into(),
        expression: expression.into(),
        priority,
    });
    api.info.plugins.prepare(&api.tables, &mut request).await?;
    let call =
        ConfigCall::PublishGray { request: Box::new(request), gray, source: write_source(input) };
    check_committed(api.call_shard(Call::Config(call)).await?)?;
    Ok(success_response(input.version))
}

/// Removes a named gray release; succeeds if there is none.
pub async fn remove_gray(api: &Api, input: &Input<'_>) -> HandlerResult {
    let entry = find_requested_config(api, input)?;
    let name = gray_name(input)?;
    // Skip `RemoveGray` if only a tag variant has this name, because it would remove that variant.
    let is_only_a_tag = entry.is_some_and(|entry| {
        entry.gray(name).is_none() && entry.gray(&format!("{TAG_PREFIX}{name}")).is_some()
    });
    if !is_only_a_tag {
        let mut request = Box::new(NameParams::from_input(input)?.into_remove_request());
        request.tag = Some(name.to_owned().into());
        check_committed(
            api.call_shard(Call::Config(ConfigCall::RemoveGray {
                request,
                source: write_source(input),
            }))
            .await?,
        )?;
    }
    Ok(success_response(input.version))
}

fn check_gray_column_sizes(name: &str, expression: &str) -> Result<(), CallError> {
    let exceeded = if name.chars().count() > DATABASE_NAME_CHARS_MAX {
        format!("grayName is longer than {DATABASE_NAME_CHARS_MAX} characters")
    } else if json!(expression).to_string().len() > DATABASE_EXPRESSION_BYTES_MAX {
        format!("the gray rule is longer than {DATABASE_EXPRESSION_BYTES_MAX} bytes as JSON")
    } else {
        return Ok(());
    };
    Err(CallError::invalid(format!("{exceeded}, the limit with an external database")))
}

fn gray_name<'a>(input: &'a Input<'_>) -> Result<&'a str, CallError> {
    validate::gray::validate_gray_name(input.required("grayName")?.trim())
}
