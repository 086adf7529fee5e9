//! Responses that take long to complete, such as those to long polls.
//!
//! hyper holds 16 KiB of buffers per connection. While a deferred response is pending, the server
//! drops hyper's state and keeps only the socket. It then feeds a synthetic request to a new hyper
//! connection and responds to that, so hyper still does all parsing and encoding.

use super::Request;
use hyper::{Method, Version, header};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeepAliveMode {
    KeepAlive,
    Close,
}

impl KeepAliveMode {
    /// Returns `None` if a synthetic request cannot replace `request`, because hyper might encode
    /// the response differently. The connection then keeps hyper's state while it waits.
    pub fn from_request(request: &Request) -> Option<Self> {
        let headers = request.headers();
        if request.version() != Version::HTTP_11
            || request.method() != Method::POST
            || headers.contains_key(header::TRANSFER_ENCODING)
        {
            return None;
        }
        let mut values = headers.get_all(header::CONNECTION).iter().map(|value| value.as_bytes());
        match (values.next().unwrap_or(b"keep-alive"), values.next()) {
            (value, None) if value.eq_ignore_ascii_case(b"keep-alive") => Some(Self::KeepAlive),
            (value, None) if value.eq_ignore_ascii_case(b"close") => Some(Self::Close),
            _ => None,
        }
    }

    pub fn synthetic_request(self) -> &'static [u8] {
        match self {
            Self::KeepAlive => b"POST / HTTP/1.1\r\n\r\n",
            Self::Close => b"POST / HTTP/1.1\r\nconnection: close\r\n\r\n",
        }
    }
}
