//! The server's explanations, in a form that a program can recognize and translate.
//!
//! A message keeps its English field, such as `problems`, and repeats it as `codedProblems`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// An explanation. A client that does not know the code shows the text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reason {
    #[cfg_attr(test, schemars(with = "ReasonCode"))]
    pub code: String,
    /// The values in the text. `error` is the message of another system or component.
    pub arguments: BTreeMap<String, String>,
    /// In English. It includes the cause.
    pub text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Box<Reason>>,
}

/// Builds a [`Reason`] from its code, a format string, and the variables that are its arguments.
#[macro_export]
macro_rules! reason {
    ($code:ident, $text:literal $(, $argument:ident)* $(,)?) => {
        $crate::reasons::Reason::new($crate::reasons::ReasonCode::$code, format!($text))
            $(.with_argument(stringify!($argument), &$argument))*
    };
}

impl Reason {
    pub fn new(code: ReasonCode, text: String) -> Self {
        Self { code: code.name(), arguments: BTreeMap::new(), text, cause: None }
    }

    pub fn with_argument(mut self, name: &str, value: &dyn fmt::Display) -> Self {
        self.arguments.insert(name.to_owned(), value.to_string());
        self
    }

    pub fn with_cause(self, cause: Self) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    pub fn has_code(&self, code: ReasonCode) -> bool {
        self.code == code.name()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The English texts of the reasons.
pub fn texts(reasons: &[Reason]) -> Vec<String> {
    reasons.iter().map(|it| it.text.clone()).collect()
}

/// A later release may add codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ReasonCode {
    // Enforcement.
    NamespaceUnused,
    NodeUnreadable,
    ClientsUnchecked,
    ObservationShort,
    ObservationLost,

    // Drains.
    NodeSilent,
    ClientsReconnecting,
    SubscribersReconnecting,
    AddressStillServed,

    // Links, and the edits that affect them.
    NamespaceLacksExport,
    SiteLacksExport,
    LinkBroken,
    DependentsCutOff,
    ForceRequired,

    // The failover check.
    QueriesTruncated,
    NamespaceEmpty,
    NoKnownClients,
    TakenOver,
    NoLink,
    LinkWithoutMirror,
    ServiceNotExported,
    NoRemoteInstances,
    RemoteUnavailable,
    SameInstances,
    MirrorStarting,
    MirrorStale,
    MirrorWaiting,
    ClusterMismatch,
    ProtectionThreshold,
    InstanceUnchecked,
    DubboMappingMissing,
    DubboMappingUnapplied,
    DubboMetadataMissing,
    DubboInterfaceMissing,

    // Mirrors.
    SiteAwaited,
    SiteExportsNothing,
    OriginReplaced,
    MassDeletion,
    MirrorQuota,
    ConfigRejected,
    ConfigsNotStored,
    InstancesNotSaved,
    OriginUnavailable,
    OriginNotReady,
    OriginDenied,
    OriginTooLarge,
    OriginInvalid,

    // Health.
    AcceptedKeyUsed,
    AcceptedKeyUnused,
    SettingDiffers,
    WebhookDiffers,
    WebhookFailing,
    FilterUnchecked,
    FilterMatchesName,
    FilterMatchesNothing,
}

impl ReasonCode {
    fn name(self) -> String {
        crate::to_json(&self).as_str().expect("a unit variant is a string").to_owned()
    }
}
