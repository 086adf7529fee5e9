//! The agent's HTTP server: Nacos' read-only paths, and the status paths.

use super::{CLIENT_TIMEOUT, status, wait_for_value};
use crate::context::Context;
use crate::store::{Instance, Key};
use bytes::Bytes;
use http::header::{AGE, CONTENT_TYPE, HOST};
use http::uri::Authority;
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use nacre_proto::list;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::HashMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::rc::Rc;
use tokio::net::TcpStream;
use tokio::time::timeout;
use url::form_urlencoded;

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const HEAD_BYTES_MAX: usize = 16 << 10;

type Response = http::Response<Full<Bytes>>;
type Rejection = (StatusCode, &'static str);

const NOT_LISTED: Rejection =
    (StatusCode::FORBIDDEN, "not listed in the agent's settings; add --config or --watch");
const NO_DATA: Rejection = (StatusCode::SERVICE_UNAVAILABLE, "no server has sent this yet");

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
    V3,
}

pub async fn serve(context: Rc<Context>, stream: TcpStream, serves_data: bool) {
    let context = &*context;
    let service = service_fn(|request| async move {
        let result = route(context, &request, serves_data).await;
        Ok::<_, Infallible>(result.unwrap_or_else(|(status, text)| respond(status, TEXT, text)))
    });
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).half_close(true).max_buf_size(HEAD_BYTES_MAX);
    let _ = timeout(CLIENT_TIMEOUT, builder.serve_connection(TokioIo::new(stream), service)).await;
}

fn respond(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, http::HeaderValue::from_static(content_type));
    response
}

fn ok(content_type: &'static str, body: String) -> Response {
    respond(StatusCode::OK, content_type, body)
}

fn json_envelope(data: Value) -> Response {
    ok(JSON, json!({"code": 0, "message": "success", "data": data}).to_string())
}

async fn route(
    context: &Context,
    request: &Request<Incoming>,
    serves_data: bool,
) -> Result<Response, Rejection> {
    const NO_PATH: Rejection = (StatusCode::NOT_FOUND, "no such path");
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "the agent is read-only"));
    }
    let path = request.uri().path();
    match path {
        "/status" => return Ok(ok(JSON, status::status_json(context).to_string())),
        "/metrics" => return Ok(ok(OPEN_METRICS, status::render_metrics(context))),
        "/ready" if status::is_ready(context) => return Ok(ok(TEXT, "ready".to_owned())),
        "/ready" => return Err((StatusCode::SERVICE_UNAVAILABLE, "not ready; see /status")),
        _ if !serves_data => return Err(NO_PATH),
        _ if !host_is_localhost_or_ip(request) => {
            return Err((StatusCode::FORBIDDEN, "the host must be localhost or an IP address"));
        }
        _ => {}
    }
    let query = request.uri().query().unwrap_or_default();
    let query = Query(form_urlencoded::parse(query.as_bytes()).collect());
    if query.first_non_empty(&["namespaceId", "tenant"]).unwrap_or("public")
        != context.settings.connection.namespace
    {
        return Err(NOT_LISTED);
    }
    let mut response = match path.strip_prefix("/nacos").unwrap_or(path) {
        "/v1/cs/configs" => serve_config(context, &query, Version::V1).await,
        "/v2/cs/config" => serve_config(context, &query, Version::V2).await,
        "/v3/client/cs/config" => serve_config(context, &query, Version::V3).await,
        "/v1/ns/instance/list" => serve_instances(context, &query, Version::V1).await,
        "/v2/ns/instance/list" => serve_instances(context, &query, Version::V2).await,
        "/v3/client/ns/instance/list" => serve_instances(context, &query, Version::V3).await,
        _ => Err(NO_PATH),
    }?;
    response.headers_mut().extend(context.store.age_seconds().map(|age| (AGE, age.into())));
    Ok(response)
}

/// Prevents DNS rebinding: a web page could otherwise read this port under its own host name.
fn host_is_localhost_or_ip(request: &Request<Incoming>) -> bool {
    request.headers().get(HOST).is_none_or(|host| {
        Authority::try_from(host.as_bytes()).is_ok_and(|it| {
            it.host() == "localhost" || it.host().trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        })
    })
}

struct Query<'a>(HashMap<Cow<'a, str>, Cow<'a, str>>);

impl Query<'_> {
    fn first_non_empty(&self, names: &[&str]) -> Option<&str> {
        names.iter().filter_map(|name| self.0.get(*name)).map(|it| &**it).find(|it| !it.is_empty())
    }

    fn parse_resource_key(&self, parameter: &str) -> Result<Key, Rejection> {
        let name = self.first_non_empty(&[parameter]);
        let name = name.ok_or((StatusCode::BAD_REQUEST, "dataId or serviceName is missing"))?;
        let group = self.first_non_empty(&["groupName", "group"]).unwrap_or("DEFAULT_GROUP");
        let (group, name) = name.split_once("@@").unwrap_or((group, name));
        Ok(Key { group: group.to_owned(), name: name.to_owned() })
    }
}

async fn serve_config(
    context: &Context,
    query: &Query<'_>,
    version: Version,
) -> Result<Response, Rejection> {
    let key = query.parse_resource_key("dataId")?;
    let key = context.settings.local.configs.get(&key).ok_or(NOT_LISTED)?;
    let config = wait_for_value(context, &context.store.configs[key]).await.ok_or(NO_DATA)?;
    let config =
        config.as_ref().as_ref().ok_or((StatusCode::NOT_FOUND, "config data not exist"))?;
    Ok(match version {
        Version::V1 => ok(TEXT, config.content.clone()),
        Version::V2 => json_envelope(json!(config.content)),
        Version::V3 => json_envelope(json!({
            "resultCode": 200,
            "errorCode": 0,
            "success": true,
            "content": config.content,
            "contentType": config.r#type,
            "md5": config.md5,
        })),
    })
}

async fn serve_instances(
    context: &Context,
    query: &Query<'_>,
    version: Version,
) -> Result<Response, Rejection> {
    let key = query.parse_resource_key("serviceName")?;
    let key = context.settings.local.services.get(&key).ok_or(NOT_LISTED)?;
    let instances = wait_for_value(context, &context.store.services[key]).await.ok_or(NO_DATA)?;
    let clusters = query.first_non_empty(&["clusters", "clusterName"]);
    let is_healthy_only =
        query.first_non_empty(&["healthyOnly"]).is_some_and(|it| it.eq_ignore_ascii_case("true"));
    let is_selected = |instance: &&Instance| {
        (instance.healthy || !is_healthy_only)
            && clusters.is_none_or(|names| list::entries(names).any(|it| it == instance.cluster))
    };
    let hosts =
        Value::from_iter(instances.iter().filter(is_selected).map(|it| instance_json(key, it)));
    if version == Version::V3 {
        return Ok(json_envelope(hosts));
    }
    let service = json!({
        "name": key.to_string(),
        "groupName": key.group,
        "clusters": clusters.unwrap_or_default(),
        "cacheMillis": 1_000,
        "hosts": hosts,
        "valid": true,
    });
    Ok(if version == Version::V1 { ok(JSON, service.to_string()) } else { json_envelope(service) })
}

fn instance_json(service: &Key, instance: &Instance) -> Value {
    json!({
        "ip": instance.ip,
        "port": instance.port,
        "weight": instance.weight,
        "healthy": instance.healthy,
        "enabled": true,
        "ephemeral": !instance.persistent,
        "clusterName": instance.cluster,
        "serviceName": service.to_string(),
        "metadata": instance.metadata,
    })
}
