//! Per-call state, and classification of a request by its headers.

use super::compress::Encoding;
use super::timeout;
use crate::http2::hpack::{Atoms, Head};
use crate::upload::UploadGuard;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum CallKind {
    #[default]
    Unary,
    Bidi,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Method {
    pub id: u8,
    pub kind: CallKind,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum CallStage {
    /// The call is complete or is not gRPC. Further input is dropped.
    #[default]
    Done,
    Reading,
    /// The request is complete and was passed to the service.
    Serving,
}

/// A partly received gRPC message, including its length prefix.
#[derive(Debug, Default)]
pub struct PartialMessage {
    pub bytes: Vec<u8>,
    /// The length of the gRPC prefix plus the message; 0 until the whole prefix has arrived.
    pub total_bytes: usize,
    pub started_ms: u32,
    pub(crate) upload: UploadGuard,
}

/// Per-stream state of the gRPC layer. Small, because idle connections have streams too.
#[derive(Debug, Default)]
pub struct CallState {
    pub partial: Option<Box<PartialMessage>>,
    pub started_ms: u32,
    /// The client's timeout, in milliseconds after `started_ms`; 0 means none.
    pub timeout_ms: u32,
    pub method: Method,
    pub stage: CallStage,
    pub encoding: Encoding,
    /// Whether the messages of the response may be compressed.
    pub accepts_gzip: bool,
    pub received_first: bool,
}

impl CallState {
    /// True for an open bidirectional stream after its first message: it may idle indefinitely.
    pub fn is_idle_stream(&self) -> bool {
        self.stage == CallStage::Reading
            && self.method.kind == CallKind::Bidi
            && self.received_first
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind<'a> {
    Call {
        /// The gRPC request path: `/service/method`.
        path: &'a [u8],
        encoding: Encoding,
        accepts_gzip: bool,
        /// The call's timeout; 0 if the client set none.
        timeout_ms: u32,
    },
    Plain {
        /// The method of a plain HTTP request: anything but POST.
        method: &'a [u8],
        path: &'a [u8],
    },
    /// A POST that is not gRPC. Rejected with HTTP 415.
    NotGrpc,
    BadEncoding,
    BadTimeout,
}

/// Classifies a request by its headers, with about ten short comparisons and no copy.
pub fn parse_head<'a>(head: &'a Head, atoms: &'a Atoms) -> RequestKind<'a> {
    let (method, path) = (head.method(atoms), head.path(atoms));
    if method != b"POST" {
        return RequestKind::Plain { method, path };
    }
    let mut is_grpc = false;
    let mut encoding = Some(Encoding::Identity);
    let mut accepts_gzip = false;
    let mut timeout_ms = Ok(None);
    for (name, value) in head.fields(atoms) {
        match name {
            b"content-type" => is_grpc = is_grpc_content_type(value),
            b"grpc-encoding" => encoding = Encoding::from_name(value),
            b"grpc-accept-encoding" => accepts_gzip |= lists_gzip(value),
            b"grpc-timeout" => timeout_ms = timeout::parse(value),
            _ => {}
        }
    }
    match (is_grpc, encoding, timeout_ms) {
        (false, ..) => RequestKind::NotGrpc,
        (_, None, _) => RequestKind::BadEncoding,
        (.., Err(_)) => RequestKind::BadTimeout,
        // A zero timeout becomes one millisecond, because `timeout_ms` 0 means no timeout.
        (_, Some(encoding), Ok(timeout)) => {
            let timeout_ms = timeout.map_or(0, |ms| ms.max(1));
            RequestKind::Call { path, encoding, accepts_gzip, timeout_ms }
        }
    }
}

fn lists_gzip(encodings: &[u8]) -> bool {
    encodings.split(|byte| *byte == b',').any(|name| name.trim_ascii() == b"gzip")
}

fn is_grpc_content_type(value: &[u8]) -> bool {
    match value.strip_prefix(b"application/grpc") {
        Some(rest) => matches!(rest.first(), None | Some(b'+' | b';' | b' ')),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_grpc_content_types() {
        for good in [&b"application/grpc"[..], b"application/grpc+proto", b"application/grpc;x=y"] {
            assert!(is_grpc_content_type(good));
        }
        for bad in [&b"application/grpc-web"[..], b"application/json", b"", b"application/grp"] {
            assert!(!is_grpc_content_type(bad));
        }
    }
}
