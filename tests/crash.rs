//! Every acknowledged write survives when the real server is killed, or its disk fills up or fails.
//! See `crash/README.md`.

mod clock;
mod configs;
mod every_release;
mod full;
mod history;
mod instances;
mod instances_file;
mod killed;
mod mount;
mod read_only;
mod released;
mod round;
mod shim;
mod store;
mod sync;
