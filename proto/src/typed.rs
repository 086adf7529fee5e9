//! The typed API: `nacre.naming.v1`, `nacre.config.v1`, `nacre.events.v1`, and the details of its
//! errors. The `.proto` files document each field.

pub mod status;

pub use crate::generated::nacre::config::v1 as config;
pub use crate::generated::nacre::events::v1 as events;
pub use crate::generated::nacre::naming::v1 as naming;
