use crate::cache::{self, Entry};
use crate::context::Page;
use crate::{Error, Result, naming, work};
use bytes::Bytes;
use nacre_api::http_api::extension;
use nacre_shards::message::body::{InlineBytes, Json};
use nacre_transport::http1::header::{HeaderMap, HeaderName, HeaderValue};
use nacre_transport::http1::limits::GZIP_BYTES_MIN;
use nacre_transport::http1::reply::{self, Reply, ResponseBody};
use nacre_transport::http1::{StatusCode, gzip};
use serde::Serialize;
use serde_json::{Value, json};

const JSON: &str = "application/json";

pub const ENVELOPE: &[u8] = br#"{"code":0,"message":"success","data":"#;

#[derive(Debug)]
pub struct PartiallyCachedJson {
    cached: Bytes,
    uncached: Vec<u8>,
}

impl PartiallyCachedJson {
    /// Joins two JSON objects that have no field in common. `uncached` must not be empty.
    pub fn new(cached: &Bytes, uncached: &Value) -> Result<Self> {
        let mut uncached = work::encode_json_between(b"", uncached, b"")?;
        if cached.len() <= "{}".len() {
            return Ok(Self { cached: Bytes::new(), uncached });
        }
        uncached[0] = b',';
        Ok(Self { cached: cached.slice(..cached.len() - 1), uncached })
    }

    pub fn into_grpc_json(mut self, member: &str) -> Json {
        self.uncached.extend_from_slice(br#","resultCode":200,"errorCode":0,"success":true}"#);
        let before = InlineBytes::concat(&["{\"", member, "\":"]);
        Json::Shared { before, shared: self.cached, after: self.uncached.into() }
    }

    pub fn into_response(self) -> Result<Response> {
        let _reservation = work::reserve(self.cached.len() + self.uncached.len())?;
        Ok(Response::bytes(JSON, [ENVELOPE, &self.cached[..], &self.uncached[..], b"}"].concat()))
    }
}

/// An HTTP response. Unlike a [`Reply`], it can be sent to another thread.
#[derive(Debug, Default)]
pub struct Response {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
    /// True if the body reports an error despite a success status.
    has_failed: bool,
}

impl Response {
    fn new(reply: Reply, body: Bytes) -> Self {
        let (head, _) = reply.into_parts();
        Self { status: head.status, headers: head.headers, body, has_failed: false }
    }

    pub fn data(data: impl Serialize) -> Self {
        Self::from_encoded(work::encode_json_between(ENVELOPE, &data, b"}"))
    }

    pub fn ok() -> Self {
        Self::data("ok")
    }

    pub fn json(value: impl Serialize) -> Self {
        Self::from_encoded(work::encode_json_between(b"", &value, b""))
    }

    fn from_encoded(json: Result<Vec<u8>>) -> Self {
        json.map_or_else(|error| Self::error(&error), |json| Self::bytes(JSON, json))
    }

    pub fn bytes(content_type: &'static str, body: impl Into<Bytes>) -> Self {
        let body: Bytes = body.into();
        Self::new(reply::with_type(StatusCode::OK, content_type, body.clone()), body)
    }

    pub fn not_modified() -> Self {
        Self { status: StatusCode::NOT_MODIFIED, ..Self::default() }
    }

    /// An error with HTTP status 200, as some of Nacos' console routes send it.
    pub fn error_with_200(error: Error) -> Self {
        let code = error.code.number();
        let response = Self::json(json!({ "code": code, "message": error.message, "data": null }));
        Self { has_failed: true, ..response }
    }

    pub fn error(error: &Error) -> Self {
        if error_status_code(error) == StatusCode::NOT_MODIFIED {
            return Self::not_modified();
        }
        let reply =
            extension::error_envelope(error_status_code(error), error.code, Some(&error.message));
        let body = Bytes::copy_from_slice(reply.body().bytes());
        Self::new(reply, body)
    }

    pub fn registry_error(error: &Error) -> Self {
        let body = json!({ "error": error.message }).to_string();
        Self { status: error_status_code(error), ..Self::bytes(JSON, body) }
    }

    /// Gzips the body if `Accept-Encoding` allows it, to keep that work off the request's core.
    pub async fn compressed(mut self, accepted: Option<String>) -> Result<Self> {
        if self.body.len() < GZIP_BYTES_MIN || !accepted.is_some_and(|it| gzip::allows_gzip(&it)) {
            return Ok(self);
        }
        let (key, body) = (format!("gzip {}", naming::sha256_hex(&self.body)), self.body.clone());
        let compress = move || -> Result<Entry> {
            let _reservation = work::reserve(body.len() * work::TREE_COPIES_MAX)?;
            Ok(Entry::from_bytes(gzip::compress(&body)))
        };
        let entry = cache::get_or_compute(key, async { work::run_job(compress).await? }).await?;
        self.body = entry.encoded.clone();
        let response = self.header("content-length", &entry.encoded.len().to_string());
        Ok(response.header("content-encoding", "gzip").header("vary", "accept-encoding"))
    }

    pub fn page(total: usize, page: Page, items: impl Serialize) -> Self {
        #[derive(Serialize)]
        #[serde(rename_all = "camelCase")]
        struct Body<T> {
            total_count: usize,
            page_number: usize,
            pages_available: usize,
            page_items: T,
        }
        Self::data(Body {
            total_count: total,
            page_number: page.number,
            pages_available: total.div_ceil(page.size.max(1)),
            page_items: items,
        })
    }

    /// Adds a header. `name` is in lower case. A value with control characters is omitted.
    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            self.headers.insert(HeaderName::from_static(name), value);
        }
        self
    }

    /// Converts the response to a [`Reply`]. Must be called on the request's core.
    pub fn into_reply(self) -> Reply {
        if self.has_failed {
            nacre_node::audit::mark_failed();
        }
        let mut reply = Reply::new(ResponseBody::new(self.body));
        (*reply.status_mut(), *reply.headers_mut()) = (self.status, self.headers);
        reply
    }
}

fn error_status_code(error: &Error) -> StatusCode {
    StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
