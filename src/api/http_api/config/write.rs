use super::{
    HandlerError, HandlerResult, NameParams, check_committed, required_param, success_response,
    write_source,
};
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Api, CallError, REPLAY_ADDRESS_PREFIX, response};
use nacre_proto::charset;
use nacre_proto::config::ConfigPublishRequest;
use nacre_proto::text::{Pairs, Text};
use nacre_shards::config::attributes::{ConfigAttributes, KEYS, PARAMETERS};
use nacre_shards::message;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::ErrorKind;
use nacre_transport::http1::reply;

/// Publishes the config; as a gray variant if the `betaIps` header or `tag` parameter is set.
pub async fn publish(api: &Api, input: &Input<'_>) -> HandlerResult {
    let mut request = parse_publish(input)?;
    // A migration copies the stored form, which is plain text if the source had no encryption.
    let is_verbatim = input.header("nacre-verbatim")? == Some("true")
        && nacre_node::hooks::encryption::uses_encryption(
            request.data_id.as_deref().unwrap_or_default(),
        );
    if !is_verbatim {
        api.info.plugins.prepare(&api.tables, &mut request).await?;
    }
    let mut source = write_source(input);
    if input.header("nacre-replay")? == Some("true") {
        source.client_ip = format!("{REPLAY_ADDRESS_PREFIX}{}", source.client_ip).into();
    }
    let call = message::config::Call::Publish { request: Box::new(request), source };
    let shard_reply = api.call_shard(Call::Config(call)).await?;
    match check_committed(shard_reply) {
        Ok(()) => Ok(success_response(input.version)),
        // In the v1 API, the body of a rejected publish is just `false`.
        Err(rejection)
            if input.version == Version::V1
                && !matches!(rejection.reason, ErrorKind::Busy | ErrorKind::Forbidden) =>
        {
            Ok(reply::json(response::status_for_error(rejection.reason), "false"))
        }
        Err(rejection) => Err(rejection.into()),
    }
}

/// Reads a publish from the parameters and headers of any API version.
pub fn parse_publish(input: &Input<'_>) -> Result<ConfigPublishRequest<'static>, HandlerError> {
    let content = content_from_request(input)?;
    let mut request = NameParams::from_input(input)?.into_publish_request(content);
    request.cas_md5 = input.header("casmd5")?.map(owned_text);
    request.addition = parse_addition_map(input)?;
    Ok(request)
}

fn content_from_request(input: &Input<'_>) -> Result<String, HandlerError> {
    if let (None, Some(file)) = (input.get("content"), input.file("content")) {
        let text = charset::decode(&file.content);
        let text = text.map_err(|error| CallError::invalid(format!("file 'content': {error}")))?;
        return Ok(text.into_owned());
    }
    Ok(required_param(input, "content", input.get("content"))?.to_owned())
}

fn parse_attributes<'a>(input: &'a Input<'_>) -> ConfigAttributes<Option<&'a str>> {
    let mut attributes = PARAMETERS.map(|name| input.get(name));
    attributes.tags = attributes.tags.or_else(|| input.get(KEYS.tags));

    // For these two, a blank value clears the field; an absent one keeps it.
    attributes.app_name = attributes.app_name.or_else(|| input.verbatim(PARAMETERS.app_name));
    attributes.tags = attributes
        .tags
        .or_else(|| input.verbatim(PARAMETERS.tags))
        .or_else(|| input.verbatim(KEYS.tags));

    // A form saved in a file may end with a line break.
    attributes.config_type = attributes.config_type.map(str::trim);
    attributes
}

fn parse_addition_map(input: &Input<'_>) -> Result<Pairs<'static>, CallError> {
    let Pairs(mut pairs) = parse_attributes(input).into_addition_map();

    let options = [
        ("tag", input.get("tag")),
        ("src_user", input.get_or_alias("srcUser", "src_user")),
        ("comment", input.get("comment")),
    ];
    for (key, value) in options {
        if let Some(value) = value {
            pairs.push((Text::from(key), owned_text(value)));
        }
    }

    // A manually entered list may contain full-width commas, which `Input::header` rejects.
    let addresses = input.headers.get("betaips").map(|it| String::from_utf8_lossy(it.as_bytes()));
    if let Some(addresses) = addresses.as_deref().filter(|it| !it.trim().is_empty()) {
        pairs.push((Text::from("betaIps"), owned_text(addresses)));
    }
    Ok(Pairs(pairs))
}

pub fn owned_text(text: &str) -> Text<'static> {
    text.to_owned().into()
}

/// Removes the formal (non-gray) config or a tag's gray variant. Succeeds if it does not exist.
pub async fn remove_config(api: &Api, input: &Input<'_>) -> HandlerResult {
    let mut request = NameParams::from_input(input)?.into_remove_request();
    request.tag = input.get("tag").map(owned_text);
    send_remove_request(api, request, write_source(input)).await?;
    Ok(success_response(input.version))
}

/// Removes a config, and waits for the commit. The caller must have authorized that.
pub async fn send_remove_request(
    api: &Api,
    request: nacre_proto::config::ConfigRemoveRequest<'static>,
    source: message::config::WriteSource,
) -> Result<(), CallError> {
    let call = message::config::Call::Remove { request: Box::new(request), source };
    check_committed(api.call_shard(Call::Config(call)).await?)
}
