//! Interoperability with third-party SDKs, tools, databases and platforms.

// Tests may read the clock, start threads and take locks; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod database;
mod kubernetes;
mod packages;
mod sdk;
mod tools;
mod tuning;
