//! `nacre agent`: registration, config files and local discovery for applications without an SDK.
//! Also `nacre lock` ([`lock`]), which shares its client. See README.md beside this file.
//!
//! [`run()`] takes the [`Options`] and runs a client of the typed API on a single-threaded tokio
//! runtime, outside any node. Files are replaced atomically, and only with confirmed values.

#![warn(unused_crate_dependencies)]
#![forbid(unsafe_code)]

mod atomic;
mod cache;
mod check;
mod child;
mod client;
mod context;
mod error;
mod files;
mod http_client;
mod limits;
mod local;
pub mod lock;
mod log;
mod process;
mod registration;
mod report;
mod run;
mod settings;
mod signals;
mod store;
mod watch;
mod yaml;

pub use error::Error;
pub use log::LogWriter;
pub use run::run;
pub use settings::connection::{Defaults, Login, Secret, SelectDefaults};
pub use settings::options::{ConnectionOptions, Options};

const LOG: &str = "nacre::agent";

const USER_AGENT_NAME: &str = "nacre-agent";
