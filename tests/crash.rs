//! The real server is killed, or its disk is full or fails: every acknowledged write is there
//! afterwards. See `crash/README.md`.

mod clock;
mod configs;
mod full;
mod history;
mod instances;
mod instances_file;
mod killed;
mod kinds;
mod mount;
mod read_only;
mod released;
mod round;
mod shim;
mod store;
mod sync;
