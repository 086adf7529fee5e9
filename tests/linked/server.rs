//! The tests of `server` that link the server's crates. See `README.md`.

// These lints apply to code on the server's cores; tests may use clocks, threads and locks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod catalog;
mod command_line;
mod console_routes;
mod fuzz;
mod settings;
mod verify;

mod ai {
    mod module;
}

mod wire {
    mod auth_observe;
    mod command;
    mod scheduled_backups;
    mod starting;
    mod typed_replies;
}
