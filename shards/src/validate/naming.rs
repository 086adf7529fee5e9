//! Validation shared by the naming module's gRPC requests. Runs on the home core.
//!
//! The order of checks is that of Nacos: parameter check (`grpc-protocol.md` 9.3), required
//! members, operation name, the request's own checks (9.5).

use crate::key::{DEFAULT_GROUP, PUBLIC, ServiceKey};
use crate::limits::CLUSTERS_BYTES_MAX;
use crate::naming::check;
use crate::naming::check::{Params, is_blank};
use crate::naming::host::FIELD_BYTES_MAX;
use crate::naming::rules::NamingSettings;
use crate::response::naming::GrpcRejection;
use nacre_proto::naming::Instance;
use nacre_proto::text::Text;

#[derive(Clone, Copy)]
pub(crate) struct RawServiceName<'a> {
    namespace: Option<&'a str>,
    group: Option<&'a str>,
    service: Option<&'a str>,
}

impl<'a> RawServiceName<'a> {
    pub(crate) fn new(
        namespace: &'a Option<Text<'_>>,
        group: &'a Option<Text<'_>>,
        service: &'a Option<Text<'_>>,
    ) -> Self {
        Self {
            namespace: namespace.as_deref(),
            group: group.as_deref(),
            service: service.as_deref(),
        }
    }

    pub(crate) fn params(self) -> Params<'a> {
        Params {
            namespace: self.namespace,
            service: self.service,
            group: self.group,
            ..Params::default()
        }
    }

    pub(crate) fn params_with_instance(self, instance: Option<&'a Instance<'_>>) -> Params<'a> {
        instance.map_or(self.params(), |instance| Params {
            ip: instance.ip.as_deref(),
            port: Some(instance.port),
            cluster: instance.cluster_name.as_deref(),
            metadata: Some(&instance.metadata),
            ..self.params()
        })
    }

    /// The namespace, or `public` if it is absent or blank; one client may use all these forms.
    pub(crate) fn namespace(self) -> &'a str {
        self.namespace.filter(|text| !is_blank(text)).unwrap_or(PUBLIC)
    }

    pub(crate) fn group(self) -> &'a str {
        self.group.filter(|text| !is_blank(text)).unwrap_or(DEFAULT_GROUP)
    }

    pub(crate) fn service(self) -> &'a str {
        self.service.filter(|text| !is_blank(text)).unwrap_or("")
    }

    /// Rejects a name part too long for a key. This can happen only with parameter checking off.
    pub(crate) fn check_key_length(self) -> Result<(), GrpcRejection> {
        let parts = [
            ("namespaceId/tenant", self.namespace()),
            ("group", self.group()),
            ("serviceName", self.service()),
        ];
        match parts.iter().find(|(_, text)| text.len() > FIELD_BYTES_MAX) {
            Some((name, _)) => {
                Err(GrpcRejection::invalid(&check::too_long_message(name, FIELD_BYTES_MAX)))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn key(self) -> Result<ServiceKey, GrpcRejection> {
        self.check_key_length()?;
        Ok(ServiceKey::from_valid(self.namespace(), self.group(), self.service()))
    }

    /// Builds the key of a service that will be stored. Rejects a blank name with Nacos' message.
    pub(crate) fn required_key(self) -> Result<ServiceKey, GrpcRejection> {
        if self.service.is_none_or(is_blank) {
            return Err(GrpcRejection::typed_invalid(
                "Param 'serviceName' is illegal, serviceName is blank",
            ));
        }
        self.key()
    }
}

pub(crate) fn missing_param(member: &str) -> GrpcRejection {
    GrpcRejection::typed_invalid(format!("Param '{member}' is illegal, {member} is null"))
}

pub(crate) fn check_params(
    params: &Params<'_>,
    rules: &NamingSettings,
) -> Result<(), GrpcRejection> {
    if !rules.param_check {
        return Ok(());
    }
    check::validate_params(params, rules.metadata_units_max)
        .map_err(|error| GrpcRejection::invalid(&error.to_string()))
}

/// Limits an instance's IP, cluster and port even with parameter checks off, since they are stored.
pub(crate) fn check_stored_field_limits(instance: &Instance<'_>) -> Result<(), GrpcRejection> {
    let long = |text: &Option<Text<'_>>| text.as_ref().is_some_and(|t| t.len() > FIELD_BYTES_MAX);
    if long(&instance.ip) {
        return Err(GrpcRejection::invalid(&check::too_long_message("ip", FIELD_BYTES_MAX)));
    }
    if long(&instance.cluster_name) {
        return Err(GrpcRejection::invalid(&check::too_long_message("cluster", FIELD_BYTES_MAX)));
    }
    if i32::try_from(instance.port).is_err() {
        return Err(GrpcRejection::invalid(check::BAD_PORT));
    }
    Ok(())
}

pub(crate) fn check_clusters(clusters: &str) -> Result<(), GrpcRejection> {
    if clusters.len() > CLUSTERS_BYTES_MAX {
        return Err(GrpcRejection::invalid(&check::too_long_message(
            "cluster",
            CLUSTERS_BYTES_MAX,
        )));
    }
    Ok(())
}
