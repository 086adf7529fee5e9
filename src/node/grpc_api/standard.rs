//! Standard gRPC services: health (`grpc.health.v1`) for load balancers and probes, and reflection
//! for tools such as grpcurl. They need neither connection setup nor authentication, and expose
//! only the schema and the serving status.

use super::is_service_enabled;
use nacre_proto::standard::health::{
    HealthCheckRequest, HealthCheckResponse, HealthListResponse, QUORUM_SERVICE, ServingStatus,
};
use nacre_proto::standard::reflection::{DESCRIPTORS, Schema};
use nacre_proto::standard::{DecodeError, Message};
use nacre_shards::config::function_mode::FunctionMode;
use nacre_transport::grpc::{CallKind, Method, Status};
use std::sync::OnceLock;

/// `grpc.health.v1.Health/Check`.
const CHECK: Method = Method { id: 2, kind: CallKind::Unary };

/// `grpc.health.v1.Health/List`.
const LIST: Method = Method { id: 3, kind: CallKind::Unary };

/// `grpc.health.v1.Health/Watch`: streams the current status and then each change.
pub const WATCH: Method = Method { id: 4, kind: CallKind::Bidi };

/// `ServerReflection/ServerReflectionInfo`, both versions.
const REFLECT: Method = Method { id: 5, kind: CallKind::Bidi };

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StandardResponse {
    Reply(Vec<u8>),
    Push(Vec<u8>),
    Finish,
    Fail(Status, String),
}

pub fn method_for_path(path: &[u8], reflection: bool) -> Option<Method> {
    match path {
        b"/grpc.health.v1.Health/Check" => Some(CHECK),
        b"/grpc.health.v1.Health/List" => Some(LIST),
        b"/grpc.health.v1.Health/Watch" => Some(WATCH),
        b"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
        | b"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"
            if reflection =>
        {
            Some(REFLECT)
        }
        _ => None,
    }
}

/// Handles one message of a call. `serves` is true if the node has started and is not stopping,
/// and `has_quorum` if it still serves clients and has a quorum.
pub fn respond(
    method: Method,
    message: &[u8],
    serves: bool,
    has_quorum: bool,
    mode: FunctionMode,
) -> StandardResponse {
    let schema = reflection_schema(mode);
    match method {
        CHECK => health(schema, message, serves, has_quorum),
        LIST => list_health(schema, serves),
        WATCH => match HealthCheckRequest::decode(message) {
            Ok(request) if is_known_service(schema, &request.service) => {
                StandardResponse::Push(encode_health(serves))
            }
            Ok(_) => StandardResponse::Push(encode_status(ServingStatus::ServiceUnknown)),
            Err(error) => malformed_response(&error),
        },
        _ => match schema.respond(message) {
            Ok(response) => StandardResponse::Push(response),
            Err(error) => malformed_response(&error),
        },
    }
}

/// The response when the client half-closes a stream.
pub fn half_close_response(method: Method) -> Option<StandardResponse> {
    // A health watch continues after its single request.
    (method == REFLECT).then_some(StandardResponse::Finish)
}

pub fn encode_health(serves: bool) -> Vec<u8> {
    encode_status(serving_status(serves))
}

fn serving_status(serves: bool) -> ServingStatus {
    if serves { ServingStatus::Serving } else { ServingStatus::NotServing }
}

fn encode_status(status: ServingStatus) -> Vec<u8> {
    HealthCheckResponse::new(status).encode_to_vec()
}

fn health(schema: &Schema, message: &[u8], serves: bool, has_quorum: bool) -> StandardResponse {
    match HealthCheckRequest::decode(message) {
        Ok(request) if request.service == QUORUM_SERVICE => {
            StandardResponse::Reply(encode_health(has_quorum))
        }
        Ok(request) if is_known_service(schema, &request.service) => {
            StandardResponse::Reply(encode_health(serves))
        }
        Ok(request) => {
            let text = format!("unknown service {}", request.service);
            StandardResponse::Fail(Status::NotFound, text)
        }
        Err(error) => malformed_response(&error),
    }
}

fn list_health(schema: &Schema, serves: bool) -> StandardResponse {
    let names = std::iter::once(String::new()).chain(schema.services().iter().cloned());
    let status = HealthCheckResponse::new(serving_status(serves));
    let statuses = names.map(|name| (name, status)).collect();
    StandardResponse::Reply(HealthListResponse { statuses }.encode_to_vec())
}

fn malformed_response(error: &DecodeError) -> StandardResponse {
    StandardResponse::Fail(Status::Internal, format!("the request is malformed: {error}"))
}

/// Whether the server has this gRPC service. The empty name stands for the whole server.
fn is_known_service(schema: &Schema, service: &str) -> bool {
    service.is_empty() || schema.services().iter().any(|name| name == service)
}

/// Returns the reflection schema. It is parsed on first use, because most nodes never need it.
fn reflection_schema(mode: FunctionMode) -> &'static Schema {
    static SCHEMAS: [OnceLock<Schema>; 3] = [const { OnceLock::new() }; 3];
    SCHEMAS[mode as usize].get_or_init(|| {
        let mut schema =
            Schema::from_descriptors(DESCRIPTORS).expect("the tests of nacre-proto read it");
        schema.retain_services(|service| is_service_enabled(mode, service));
        schema
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTH: &str = "grpc.health.v1.Health";

    fn respond(method: Method, message: &[u8], serves: bool) -> StandardResponse {
        super::respond(method, message, serves, true, FunctionMode::All)
    }

    fn encode_req(service: &str) -> Vec<u8> {
        HealthCheckRequest { service: service.to_owned() }.encode_to_vec()
    }

    #[test]
    fn reports_health_of_server_and_each_service() {
        for (service, serves, status) in [
            ("", true, ServingStatus::Serving),
            (HEALTH, true, ServingStatus::Serving),
            ("BiRequestStream", false, ServingStatus::NotServing),
        ] {
            let expected = HealthCheckResponse::new(status).encode_to_vec();
            let response = respond(CHECK, &encode_req(service), serves);
            assert_eq!(response, StandardResponse::Reply(expected.clone()), "{service}");
            assert_eq!(
                respond(WATCH, &encode_req(service), serves),
                StandardResponse::Push(expected)
            );
        }
        let unknown = HealthCheckResponse::new(ServingStatus::ServiceUnknown).encode_to_vec();
        assert_eq!(respond(WATCH, &encode_req("no.Such"), true), StandardResponse::Push(unknown));
        let response = respond(CHECK, &encode_req("no.Such"), true);
        assert!(matches!(response, StandardResponse::Fail(Status::NotFound, _)), "{response:?}");
        assert!(matches!(
            respond(CHECK, &[0xff], true),
            StandardResponse::Fail(Status::Internal, _)
        ));
    }

    #[test]
    fn health_list_includes_the_server_and_every_service() {
        let StandardResponse::Reply(list) = respond(LIST, &[], true) else { panic!("no reply") };
        let list = HealthListResponse::decode(&*list).expect("a list").statuses;
        assert_eq!(list.len(), reflection_schema(FunctionMode::All).services().len() + 1);
        assert!(list.contains_key("") && list.contains_key(HEALTH));
    }

    #[test]
    fn reflection_can_be_switched_off_and_health_cannot() {
        let reflection = b"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
        assert_eq!(method_for_path(reflection, true), Some(REFLECT));
        assert_eq!(method_for_path(reflection, false), None);
        assert_eq!(method_for_path(b"/grpc.health.v1.Health/Check", false), Some(CHECK));
        assert_eq!(method_for_path(b"/grpc.health.v1.Health/check", true), None);
    }
}
