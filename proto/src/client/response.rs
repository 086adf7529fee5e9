//! Server responses to calls, and client responses to pushes.

use super::{ChangedConfig, NamedMessage, ServiceInfo};
use crate::code::RESULT_OK;
use serde::{Deserialize, Serialize};

/// Declares response structs, adding the fields that are common to all responses.
macro_rules! responses {
    ($($(#[$doc:meta])* $name:ident {
        $($(#[$attribute:meta])* $field:ident: $type:ty,)*
    })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub struct $name {
            pub result_code: i32,
            pub error_code: i32,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub message: Option<String>,
            /// Set only in responses to server pushes.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub request_id: Option<String>,
            $($(#[$attribute])* pub $field: $type,)*
            pub success: bool,
        }

        impl Default for $name {
            fn default() -> Self {
                Self {
                    result_code: RESULT_OK,
                    error_code: 0,
                    message: None,
                    request_id: None,
                    $($field: Default::default(),)*
                    success: true,
                }
            }
        }

        impl NamedMessage for $name {
            const NAME: &'static str = stringify!($name);
        }
    )*};
}

responses! {
    /// The fields common to all responses; any response can be parsed as this type.
    Response {}

    /// A failure that is not specific to a request type.
    ErrorResponse {}

    ServerCheckResponse {
        /// `<unix ms>_<remote ip>_<remote port>`.
        connection_id: String,
        support_ability_negotiation: bool,
    }

    HealthCheckResponse {}

    InstanceResponse {
        /// The operation named in the request; absent if the request failed.
        #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
        operation: Option<String>,
    }

    BatchInstanceResponse {
        #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
        operation: Option<String>,
    }

    QueryServiceResponse {
        /// The service and its instances; absent if the request failed.
        #[serde(skip_serializing_if = "Option::is_none")]
        service_info: Option<ServiceInfo>,
    }

    SubscribeServiceResponse {
        #[serde(skip_serializing_if = "Option::is_none")]
        service_info: Option<ServiceInfo>,
    }

    ServiceListResponse {
        /// Total number of services in the group, not only on this page.
        count: i64,
        service_names: Option<Vec<String>>,
    }

    NamingFuzzyWatchResponse {}

    NotifySubscriberResponse {}
    ClientDetectionResponse {}
    ConnectResetResponse {}
    NamingFuzzyWatchSyncResponse {}
    NamingFuzzyWatchChangeNotifyResponse {}

    ConfigPublishResponse {}

    ConfigQueryResponse {
        #[serde(skip_serializing_if = "Option::is_none")]
        content: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        encrypted_data_key: Option<String>,
        /// The config's type, such as `yaml`.
        #[serde(skip_serializing_if = "Option::is_none")]
        content_type: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        md5: Option<String>,
        /// Unix milliseconds.
        last_modified: i64,
        beta: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        tag: Option<String>,
    }

    ConfigRemoveResponse {}

    ConfigChangeBatchListenResponse {
        changed_configs: Vec<ChangedConfig>,
    }

    ConfigFuzzyWatchResponse {}

    ConfigChangeNotifyResponse {}
    ConfigFuzzyWatchSyncResponse {}
    ConfigFuzzyWatchChangeNotifyResponse {}
}
