//! The gRPC requests of the naming (service discovery) module.

use crate::fault::ParseError;
use crate::form::{self, form};
use crate::scan::Scanner;
use crate::text::{Pairs, Text};
use crate::value::{Value, read_list};

/// An instance as sent by a client. Absent fields get the same defaults as in Nacos.
#[derive(Debug, Clone, PartialEq)]
pub struct Instance<'a> {
    /// The instance ID. The server generates one if this is blank.
    pub instance_id: Option<Text<'a>>,
    /// The IP address or host name, as text.
    pub ip: Option<Text<'a>>,
    /// Not range-checked here; validation later requires 0..=65535.
    pub port: i64,
    pub weight: f64,
    pub healthy: bool,
    /// Disabled instances receive no traffic.
    pub enabled: bool,
    /// Ignored on gRPC, where the request type determines whether the instance is ephemeral.
    pub ephemeral: bool,
    /// `None` and blank both mean the `DEFAULT` cluster, but yield different instance IDs.
    pub cluster_name: Option<Text<'a>>,
    /// `group@@service` or the plain service name, as sent by the client.
    pub service_name: Option<Text<'a>>,
    /// The metadata entries, in the order in which the client sent them.
    pub metadata: Pairs<'a>,
}

form!(Instance {
    "instanceId" => instance_id,
    "ip" => ip,
    "port" => port,
    "weight" => weight,
    "healthy" => healthy,
    "enabled" => enabled,
    "ephemeral" => ephemeral,
    "clusterName" => cluster_name,
    "serviceName" => service_name,
    "metadata" => metadata,
});

impl Default for Instance<'_> {
    fn default() -> Self {
        Self {
            instance_id: None,
            ip: None,
            port: 0,
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            cluster_name: None,
            service_name: None,
            metadata: Pairs::default(),
        }
    }
}

impl<'a> Value<'a> for Option<Instance<'a>> {
    fn read(scan: &mut Scanner<'a>) -> Result<Self, ParseError> {
        form::read_form(scan)
    }
}

impl<'a> Value<'a> for Option<Vec<Instance<'a>>> {
    fn read(scan: &mut Scanner<'a>) -> Result<Self, ParseError> {
        read_list(scan, |scan| match form::read_form(scan)? {
            Some(instance) => Ok(Some(instance)),
            // Reject a null element now: Nacos accepts it, but fails when it first uses it.
            None => Err(scan.error("expected an instance, found null")),
        })
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct InstanceRequest<'a> {
    pub namespace: Option<Text<'a>>,
    pub service_name: Option<Text<'a>>,
    pub group_name: Option<Text<'a>>,
    /// `registerInstance` or `deregisterInstance`.
    pub operation: Option<Text<'a>>,
    pub instance: Option<Instance<'a>>,
}

form!(InstanceRequest {
    "namespace" => namespace,
    "serviceName" => service_name,
    "groupName" => group_name,
    "type" => operation,
    "instance" => instance,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct BatchInstanceRequest<'a> {
    pub namespace: Option<Text<'a>>,
    pub service_name: Option<Text<'a>>,
    pub group_name: Option<Text<'a>>,
    /// The operation that clients send: `batchRegisterInstance`.
    pub operation: Option<Text<'a>>,
    /// The instances to register; `None` if the field is absent or null.
    pub instances: Option<Vec<Instance<'a>>>,
}

form!(BatchInstanceRequest {
    "namespace" => namespace,
    "serviceName" => service_name,
    "groupName" => group_name,
    "type" => operation,
    "instances" => instances,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServiceQueryRequest<'a> {
    pub namespace: Option<Text<'a>>,
    pub service_name: Option<Text<'a>>,
    pub group_name: Option<Text<'a>>,
    /// Comma-separated cluster names.
    pub cluster: Option<Text<'a>>,
    pub healthy_only: bool,
    /// Validated, but unused on gRPC.
    pub udp_port: i64,
}

form!(ServiceQueryRequest {
    "namespace" => namespace,
    "serviceName" => service_name,
    "groupName" => group_name,
    "cluster" => cluster,
    "healthyOnly" => healthy_only,
    "udpPort" => udp_port,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct SubscribeServiceRequest<'a> {
    pub namespace: Option<Text<'a>>,
    pub service_name: Option<Text<'a>>,
    pub group_name: Option<Text<'a>>,
    pub subscribe: bool,
    /// Comma-separated cluster names.
    pub clusters: Option<Text<'a>>,
}

form!(SubscribeServiceRequest {
    "namespace" => namespace,
    "serviceName" => service_name,
    "groupName" => group_name,
    "subscribe" => subscribe,
    "clusters" => clusters,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServiceListRequest<'a> {
    pub namespace: Option<Text<'a>>,
    pub service_name: Option<Text<'a>>,
    pub group_name: Option<Text<'a>>,
    pub page_no: i64,
    pub page_size: i64,
    /// The service selector, which Nacos ignores.
    pub selector: Option<Text<'a>>,
}

form!(ServiceListRequest {
    "namespace" => namespace,
    "serviceName" => service_name,
    "groupName" => group_name,
    "pageNo" => page_no,
    "pageSize" => page_size,
    "selector" => selector,
});

#[derive(Debug, Clone, Default, PartialEq)]
pub struct FuzzyWatchRequest<'a> {
    pub namespace: Option<Text<'a>>,
    pub group_key_pattern: Option<Text<'a>>,
    /// Service keys the client already knows; `None` is treated as empty.
    pub received_group_keys: Option<Vec<Text<'a>>>,
    /// `WATCH` or `CANCEL_WATCH`.
    pub watch_type: Option<Text<'a>>,
    pub initializing: bool,
}

form!(FuzzyWatchRequest {
    "namespace" => namespace,
    "groupKeyPattern" => group_key_pattern,
    "receivedGroupKeys" => received_group_keys,
    "watchType" => watch_type,
    "initializing" => initializing,
});
