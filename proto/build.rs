//! Generates the protobuf types and the reflection descriptors from the `.proto` files.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const REFLECTION_SCHEMAS: [&str; 10] = [
    "google/rpc/error_details.proto",
    "nacos_grpc_service.proto",
    "grpc/health/v1/health.proto",
    "grpc/reflection/v1/reflection.proto",
    "grpc/reflection/v1alpha/reflection.proto",
    "nacre/config/v1/config.proto",
    "nacre/events/v1/events.proto",
    "nacre/lock/v1/lock.proto",
    "nacre/naming/v1/naming.proto",
    "nacre/site/v1/site.proto",
];

/// Reflection schemas without generated types: the Nacos envelope has a zero-copy codec
/// (`src/payload.rs`), and reflection v1alpha has the same messages as v1.
const NOT_GENERATED: [&str; 2] =
    ["nacos_grpc_service.proto", "grpc/reflection/v1alpha/reflection.proto"];

const EXTERNAL_SCHEMAS: [&str; 7] = [
    "external/authorization.proto",
    "external/common.proto",
    "external/descriptor.proto",
    "external/discovery.proto",
    "external/envoy.proto",
    "external/istio.proto",
    "external/key_management.proto",
];

/// Maps that we encode are sorted, because encodings serve as cache keys and xDS versions.
const SORTED_MAPS: [&str; 7] = [
    ".nacre",
    ".grpc",
    ".external.authorization",
    ".external.envoy",
    ".external.istio.Metadata",
    ".external.istio.WorkloadEntry",
    ".external.key_management",
];

/// Protobuf messages whose `bytes` fields are encoded once and shared between responses.
const SHARED_BYTES: [&str; 2] = [".external.common.Any", ".external.istio.Resources"];

fn main() -> Result<(), Box<dyn Error>> {
    for file in REFLECTION_SCHEMAS.iter().chain(&EXTERNAL_SCHEMAS) {
        println!("cargo::rerun-if-changed={file}");
    }
    let descriptors = compile_schemas(REFLECTION_SCHEMAS)?.encode_file_descriptor_set();
    fs::write(Path::new(&env::var("OUT_DIR")?).join("descriptors.bin"), descriptors)?;

    let files = REFLECTION_SCHEMAS
        .into_iter()
        .filter(|file| !NOT_GENERATED.contains(file))
        .chain(EXTERNAL_SCHEMAS);
    prost_build::Config::new()
        .btree_map(SORTED_MAPS)
        .bytes(SHARED_BYTES)
        .type_attribute(".external.envoy.Locality", "#[derive(PartialOrd, Ord)]")
        .compile_fds(compile_schemas(files)?.file_descriptor_set())?;
    Ok(())
}

fn compile_schemas(
    files: impl IntoIterator<Item = &'static str>,
) -> Result<protox::Compiler, protox::Error> {
    let mut compiler = protox::Compiler::new(["."])?;
    compiler.include_imports(true).include_source_info(false).open_files(files)?;
    Ok(compiler)
}
