//! An instance to register, and its health check.

use super::options::ServiceOptions;
use super::value::{CommandLine, Probe};
use crate::store::Key;
use nacre_proto::typed::naming::Instance;
use nacre_transport::outbound::{Endpoint, authority};
use std::path::PathBuf;
use std::time::Duration;

pub struct RegistrationSettings {
    pub key: Key,
    /// The instance to register. An empty `ip` means the local address of the server connection.
    pub instance: Instance,
    pub lease: Duration,
    pub check: HealthCheckMethod,
    pub interval: Duration,
    pub timeout: Duration,
    pub failure_threshold: u32,
    pub success_threshold: u32,
    pub maintenance_file: Option<PathBuf>,
}

pub enum HealthCheckMethod {
    Probe(Probe),
    Command(CommandLine),
}

impl RegistrationSettings {
    pub fn new(options: ServiceOptions, group: &str) -> Result<Self, String> {
        let name = options.name.ok_or("the service has no name; add `name` or --service")?;
        let port = options.port.ok_or(format!("{name} has no port; add `port` or --port"))?.0;
        let check = match (options.check, options.check_command) {
            (Some(_), Some(_)) => return Err("set either `check` or `check-command`".into()),
            (Some(probe), None) => HealthCheckMethod::Probe(probe),
            (None, Some(command)) => HealthCheckMethod::Command(command),
            (None, None) => {
                let address = authority(options.ip.as_deref().unwrap_or("127.0.0.1"), Some(port));
                let endpoint = Endpoint::parse(&format!("tcp://{address}"));
                HealthCheckMethod::Probe(Probe::Tcp(
                    endpoint.or(Err("`ip` is not an address or host name"))?,
                ))
            }
        };
        let instance = Instance {
            ip: options.ip.unwrap_or_default(),
            port: port.into(),
            cluster: options.cluster.unwrap_or_default(),
            weight: options.weight.map(|weight| weight.0),
            metadata: options.metadata.into_iter().collect(),
            ..Instance::default()
        };
        Ok(Self {
            key: name.to_key(group),
            instance,
            lease: options.lease.map_or(Duration::from_secs(30), |it| it.0),
            check,
            interval: options.check_interval.map_or(Duration::from_secs(2), |it| it.0),
            timeout: options.check_timeout.map_or(Duration::from_secs(2), |it| it.0),
            failure_threshold: options.check_failures.map_or(3, |it| it.0),
            success_threshold: options.check_successes.map_or(1, |it| it.0),
            maintenance_file: options.maintenance_file,
        })
    }

    /// The service's name in logs and in the agent's status output.
    pub fn label(&self) -> String {
        format!("{}:{}", self.key, self.instance.port)
    }
}
