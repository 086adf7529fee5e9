//! The tests of `faults` that link the server's crates. See `README.md`.

// These lints apply to code on the server's cores; tests may use clocks, threads and locks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod cluster {
    mod consistency;
}

mod crash {
    mod kinds;
}
