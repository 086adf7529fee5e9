//! `grpc.testing.TestService` on nacre's HTTP/2 and gRPC alone, without the real server.
//!
//! `cargo run --example http2_peer -- 127.0.0.1:8080`, then `h2spec -p 8080`, or the interop client
//! of a gRPC library.

use std::net::TcpListener;

fn main() -> std::io::Result<()> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:8080".to_owned());
    let listener = TcpListener::bind(&address)?;
    println!("listening on {address}");
    nacre_testkit::http2_peer::serve(listener);
    Ok(())
}
