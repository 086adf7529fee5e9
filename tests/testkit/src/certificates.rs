//! Certificates made by `nacre tls`, and the settings that use them.

use crate::server::{Directory, binary};
use crate::tool::run_ok;
use std::process::Command;

const GRPC: &str = "nacos.remote.server.rpc.tls";

pub struct Certificates(Directory);

impl Certificates {
    /// Generates a CA, and certificates signed by it for `localhost` and a client.
    pub fn generate() -> Self {
        let home = Directory::new("tls");
        run_ok(Command::new(binary()).arg("tls").arg(home.path().join("made")));
        Self(home)
    }

    /// The path of a file: `authority`, `server`, `server-key`, `client`, `client-key`.
    pub fn path(&self, name: &str) -> String {
        self.0.path().join("made").join(format!("{name}.pem")).display().to_string()
    }

    pub fn grpc_arguments(&self) -> Vec<String> {
        as_property_arguments(&[
            (format!("{GRPC}.enableTls"), "true".to_owned()),
            (format!("{GRPC}.certChainFile"), self.path("server")),
            (format!("{GRPC}.certPrivateKey"), self.path("server-key")),
        ])
    }

    pub fn mutual_grpc_arguments(&self) -> Vec<String> {
        let more = as_property_arguments(&[
            (format!("{GRPC}.mutualAuthEnable"), "true".to_owned()),
            (format!("{GRPC}.trustCollectionCertFile"), self.path("authority")),
        ]);
        [self.grpc_arguments(), more].concat()
    }

    pub fn http_arguments(&self) -> Vec<String> {
        as_property_arguments(&[
            ("server.ssl.certificate".to_owned(), self.path("server")),
            ("server.ssl.certificate-private-key".to_owned(), self.path("server-key")),
        ])
    }
}

fn as_property_arguments(settings: &[(String, String)]) -> Vec<String> {
    let arguments = settings.iter().map(|(key, value)| ["-D".to_owned(), format!("{key}={value}")]);
    arguments.flatten().collect()
}

pub fn as_strs(arguments: &[String]) -> Vec<&str> {
    arguments.iter().map(String::as_str).collect()
}
