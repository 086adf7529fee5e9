//! The naming module: the state of services, its allowed changes, and the lists that clients see.

pub mod check;
pub mod cores;
pub mod detail;
pub mod digits;
pub mod fuzzy;
pub mod history;
pub mod host;
pub mod labels;
pub mod linked;
pub mod maintenance;
pub mod name_page;
pub(crate) mod names;
pub mod namespace_revisions;
pub mod networks;
pub(crate) mod publishers;
pub mod replicated;
pub mod rules;
pub(crate) mod schedule;
pub(crate) mod services;
pub mod shared;
pub mod sources;
pub mod switches;
pub mod version;
pub mod view;
