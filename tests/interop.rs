//! Interoperability with third-party SDKs, tools, databases and platforms.

// These lints apply to code on the server's cores; tests may use clocks, threads and locks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod database;
mod kubernetes;
mod packages;
mod sdk;
mod tools;
mod tuning;
