//! Generates the gRPC client from the schema. Requires `protoc`.

fn main() -> std::io::Result<()> {
    let schema = "nacre/naming/v1/naming.proto";
    let folder = std::env::var("SCHEMAS").unwrap_or_else(|_| "../..".to_owned());
    tonic_prost_build::configure()
        .build_server(false)
        .compile_protos(&[format!("{folder}/{schema}")], &[folder])
}
