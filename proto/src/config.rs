//! Requests of the config module (`grpc-protocol.md` 11.3).

use crate::fault::ParseError;
use crate::form::{self, form};
use crate::scan::Scanner;
use crate::text::{Pairs, Text};
use crate::value::{Value, read_list};

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigPublishRequest<'a> {
    pub data_id: Option<Text<'a>>,
    pub group: Option<Text<'a>>,
    /// The namespace ID; blank means `public`.
    pub tenant: Option<Text<'a>>,
    pub content: Option<Text<'a>>,
    /// If not blank, the config is published only if its current content has this MD5.
    pub cas_md5: Option<Text<'a>>,
    /// `tag`, `betaIps`, `type`, `appName`, … (`config.md` 3.1); null values are left out.
    pub addition: Pairs<'a>,
    /// The MD5 of `content`, if the server has already computed it. It is not read from the wire.
    pub content_md5: Option<[u8; 16]>,
}

impl ConfigPublishRequest<'_> {
    pub fn into_owned(self) -> ConfigPublishRequest<'static> {
        let owned = |text: Option<Text<'_>>| text.map(|text| Text::from(text.0.into_owned()));
        ConfigPublishRequest {
            data_id: owned(self.data_id),
            group: owned(self.group),
            tenant: owned(self.tenant),
            content: owned(self.content),
            cas_md5: owned(self.cas_md5),
            addition: self.addition.into_owned(),
            content_md5: self.content_md5,
        }
    }
}

form!(ConfigPublishRequest {
    "dataId" => data_id,
    "group" => group,
    "tenant" => tenant,
    "content" => content,
    "casMd5" => cas_md5,
    "additionMap" => addition,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigQueryRequest<'a> {
    pub data_id: Option<Text<'a>>,
    pub group: Option<Text<'a>>,
    pub tenant: Option<Text<'a>>,
    /// If not blank, only the gray release with this tag is queried.
    pub tag: Option<Text<'a>>,
}

form!(ConfigQueryRequest {
    "dataId" => data_id,
    "group" => group,
    "tenant" => tenant,
    "tag" => tag,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigRemoveRequest<'a> {
    pub data_id: Option<Text<'a>>,
    pub group: Option<Text<'a>>,
    pub tenant: Option<Text<'a>>,
    /// If not blank, the gray release with this name is removed instead of the main config.
    pub tag: Option<Text<'a>>,
}

form!(ConfigRemoveRequest {
    "dataId" => data_id,
    "group" => group,
    "tenant" => tenant,
    "tag" => tag,
});

/// A config that a client listens to, with the MD5 of the client's copy.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ListenContext<'a> {
    pub group: Option<Text<'a>>,
    /// The md5 of the client's content; blank or absent if it has none.
    pub md5: Option<Text<'a>>,
    pub data_id: Option<Text<'a>>,
    pub tenant: Option<Text<'a>>,
}

form!(ListenContext {
    "group" => group,
    "md5" => md5,
    "dataId" => data_id,
    "tenant" => tenant,
});

impl<'a> Value<'a> for Option<Vec<ListenContext<'a>>> {
    fn read(scan: &mut Scanner<'a>) -> Result<Self, ParseError> {
        read_list(scan, |scan| match form::read_form(scan)? {
            Some(context) => Ok(Some(context)),
            // Reject a null element now: Nacos accepts it, but fails when it first uses it.
            None => Err(scan.error("expected a listen context, found null")),
        })
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ConfigBatchListenRequest<'a> {
    /// True starts listening and false stops it. Defaults to true.
    pub listen: bool,
    /// The configs to listen to. `None` is treated as an empty list.
    pub contexts: Option<Vec<ListenContext<'a>>>,
}

form!(ConfigBatchListenRequest {
    "listen" => listen,
    "configListenContexts" => contexts,
});

impl Default for ConfigBatchListenRequest<'_> {
    fn default() -> Self {
        Self { listen: true, contexts: None }
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigFuzzyWatchRequest<'a> {
    /// `namespace>>groupPattern>>dataIdPattern`.
    pub group_key_pattern: Option<Text<'a>>,
    /// Group keys (`dataId+group+tenant`) the client knows already; `None` is treated as empty.
    pub received_group_keys: Option<Vec<Text<'a>>>,
    /// `WATCH` or `CANCEL_WATCH`.
    pub watch_type: Option<Text<'a>>,
    pub initializing: bool,
}

form!(ConfigFuzzyWatchRequest {
    "groupKeyPattern" => group_key_pattern,
    "receivedGroupKeys" => received_group_keys,
    "watchType" => watch_type,
    "initializing" => initializing,
});
