//! Messages for clients, each consisting of a type name and a JSON body.

use crate::naming::view::{ListJson, SharedList};
use bytes::Bytes;
use std::borrow::Cow;

#[derive(Debug, Clone, PartialEq)]
pub struct Body {
    /// The message's type name, sent as `Metadata.type`.
    pub kind: &'static str,
    pub json: Json,
    /// The JSON's `errorCode`, for the metrics. 0 is success.
    pub error_code: i32,
}

impl Body {
    pub const fn new(kind: &'static str, json: Json) -> Self {
        Self { kind, json, error_code: 0 }
    }
}

/// JSON in at most three chunks, so that text shared by many clients is not copied per message.
#[derive(Debug, Clone, PartialEq)]
pub enum Json {
    Static(&'static str),
    Owned(Vec<u8>),
    /// Shared JSON (a `ServiceInfo` or a config's content) with a per-message prefix and suffix.
    Shared {
        before: InlineBytes,
        shared: Bytes,
        after: Cow<'static, [u8]>,
    },
    /// Like `Shared`, for an instance list that is built only if it is sent uncompressed.
    List {
        before: InlineBytes,
        list: SharedList,
        after: &'static [u8],
    },
}

/// A small inline buffer for the per-client prefix that precedes a push's shared body.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct InlineBytes {
    len: u8,
    bytes: [u8; InlineBytes::BYTES_MAX],
}

impl InlineBytes {
    /// Large enough for the 57 bytes of `{"headers":{},"requestId":"<20 digits>","serviceInfo":`.
    pub const BYTES_MAX: usize = 62;

    /// Concatenates the parts, which must total at most [`InlineBytes::BYTES_MAX`] bytes.
    pub fn concat(parts: &[&str]) -> Self {
        let mut inline = Self { len: 0, bytes: [0; Self::BYTES_MAX] };
        for part in parts {
            let start = inline.len as usize;
            inline.bytes[start..start + part.len()].copy_from_slice(part.as_bytes());
            inline.len += part.len() as u8;
        }
        inline
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len as usize]
    }
}

impl Json {
    pub fn around_list(before: InlineBytes, list: ListJson, after: &'static [u8]) -> Self {
        match list {
            ListJson::Built(shared) => Json::Shared { before, shared, after: after.into() },
            ListJson::Shared(list) => Json::List { before, list, after },
        }
    }

    /// The three chunks in order. Unused ones are empty. An instance list is copied.
    pub fn chunks(&self) -> [Cow<'_, [u8]>; 3] {
        let chunks: [&[u8]; 3] = match self {
            Json::Static(text) => [text.as_bytes(), &[], &[]],
            Json::Owned(bytes) => [bytes, &[], &[]],
            Json::Shared { before, shared, after } => [before.as_bytes(), shared, after],
            Json::List { before, list, after } => {
                return [before.as_bytes().into(), list.json().to_vec().into(), (*after).into()];
            }
        };
        chunks.map(Cow::Borrowed)
    }

    pub fn len(&self) -> usize {
        match self {
            Json::Static(text) => text.len(),
            Json::Owned(bytes) => bytes.len(),
            Json::Shared { before, shared, after } => {
                before.as_bytes().len() + shared.len() + after.len()
            }
            Json::List { before, list, after } => {
                before.as_bytes().len() + list.json_len() + after.len()
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
