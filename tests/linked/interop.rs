//! No test of `interop` links the server's crates. This target makes Cargo build the binary that
//! those tests start. See `README.md`.
