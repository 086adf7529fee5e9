//! HTTP responses of the registry's handlers.

use crate::Error;
use crate::context::Page;
use bytes::Bytes;
use nacre_api::http_api::extension;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::header::{HeaderName, HeaderValue};
use nacre_transport::http1::reply::{self, Content, Reply};
use serde::Serialize;
use serde_json::json;

#[derive(Debug)]
pub struct Response(Reply);

impl Response {
    /// `data` in Nacos' `Result` envelope.
    pub fn data(data: impl Serialize) -> Self {
        Self::encoded(data, |json| extension::result(&json))
    }

    pub fn ok() -> Self {
        Self::data("ok")
    }

    /// JSON without an envelope.
    pub fn json(value: impl Serialize) -> Self {
        Self::encoded(value, |json| reply::json(StatusCode::OK, json))
    }

    fn encoded(value: impl Serialize, wrap: impl FnOnce(Vec<u8>) -> Reply) -> Self {
        match serde_json::to_vec(&value) {
            Ok(json) => Self(wrap(json)),
            Err(error) => Self::error(&Error::internal(format!("failed to encode JSON: {error}"))),
        }
    }

    pub fn bytes(content_type: &'static str, body: impl Into<Bytes>) -> Self {
        Self(reply::with_type(StatusCode::OK, content_type, body))
    }

    pub fn not_modified() -> Self {
        let mut reply = Reply::new(Content::default());
        *reply.status_mut() = StatusCode::NOT_MODIFIED;
        Self(reply)
    }

    /// An error with HTTP status 200, as some of Nacos' console routes send it.
    pub fn failure(error: Error) -> Self {
        nacre_node::audit::mark_failed();
        let code = error.code.number();
        Self::json(json!({ "code": code, "message": error.message, "data": null }))
    }

    /// An error in Nacos' envelope.
    pub fn error(error: &Error) -> Self {
        match status(error) {
            StatusCode::NOT_MODIFIED => Self::not_modified(),
            status => Self(extension::failure(status, error.code, Some(&error.message))),
        }
    }

    /// An error in the format of the community registry API.
    pub fn registry_error(error: &Error) -> Self {
        Self(reply::json(status(error), json!({ "error": error.message }).to_string()))
    }

    /// One page of `total` items.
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
            self.0.headers_mut().insert(HeaderName::from_static(name), value);
        }
        self
    }

    pub fn into_reply(self) -> Reply {
        self.0
    }
}

fn status(error: &Error) -> StatusCode {
    StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
