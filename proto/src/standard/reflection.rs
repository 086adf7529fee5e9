//! gRPC server reflection (`v1` and `v1alpha`, which differ only in their package name). Clients
//! query services, symbols and files, and receive serialized file descriptors.

pub use crate::generated::grpc::reflection::v1::server_reflection_request::MessageRequest;
pub use crate::generated::grpc::reflection::v1::server_reflection_response::MessageResponse;
pub use crate::generated::grpc::reflection::v1::*;

use crate::generated::external::descriptor::{FileHead, FileSet, MessageType};
use prost::{DecodeError, Message};
use std::collections::HashMap;

/// The schema of all services of this server and the files they import, as a serialized
/// `google.protobuf.FileDescriptorSet`. `build.rs` compiles it.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// gRPC status codes of an [`ErrorResponse`].
const NOT_FOUND: i32 = 5;
const INVALID_ARGUMENT: i32 = 3;

#[derive(Debug, Default)]
pub struct Schema {
    files: Vec<ProtoFile>,
    by_name: HashMap<String, usize>,
    /// Maps the full name of each service, method, message and enum to the file that declares it.
    by_symbol: HashMap<String, usize>,
    services: Vec<String>,
}

#[derive(Debug)]
struct ProtoFile {
    descriptor: Vec<u8>,
    dependencies: Vec<String>,
}

impl Schema {
    pub fn from_descriptors(descriptors: &[u8]) -> Result<Self, DecodeError> {
        let mut schema = Self::default();
        for descriptor in FileSet::decode(descriptors)?.file {
            let head = FileHead::decode(&*descriptor)?;
            let at = schema.files.len();
            schema.index_file_symbols(at, &head);
            schema.by_name.insert(head.name, at);
            schema.files.push(ProtoFile { descriptor, dependencies: head.dependency });
        }
        schema.services.sort();
        Ok(schema)
    }

    fn index_file_symbols(&mut self, at: usize, head: &FileHead) {
        for service in &head.service {
            let name = full_name(&head.package, &service.name);
            for method in &service.method {
                self.by_symbol.insert(full_name(&name, &method.name), at);
            }
            self.services.push(name.clone());
            self.by_symbol.insert(name, at);
        }
        for named in &head.enum_type {
            self.by_symbol.insert(full_name(&head.package, &named.name), at);
        }
        self.index_messages(at, &head.package, &head.message_type);
    }

    fn index_messages(&mut self, at: usize, scope: &str, messages: &[MessageType]) {
        for message in messages {
            let name = full_name(scope, &message.name);
            for named in &message.enum_type {
                self.by_symbol.insert(full_name(&name, &named.name), at);
            }
            self.index_messages(at, &name, &message.nested_type);
            self.by_symbol.insert(name, at);
        }
    }

    pub fn retain_services(&mut self, keep: impl Fn(&str) -> bool) {
        for service in self.services.extract_if(.., |service| !keep(service)) {
            let methods = format!("{service}.");
            self.by_symbol.retain(|symbol, _| *symbol != service && !symbol.starts_with(&methods));
        }
    }

    /// The full names of all gRPC services, sorted.
    pub fn services(&self) -> &[String] {
        &self.services
    }

    pub fn respond(&self, request: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let request = ServerReflectionRequest::decode(request)?;
        let response = match &request.message_request {
            Some(MessageRequest::ListServices(_)) => {
                let service =
                    self.services.iter().map(|name| ServiceResponse { name: name.clone() });
                MessageResponse::ListServicesResponse(ListServiceResponse {
                    service: service.collect(),
                })
            }
            Some(MessageRequest::FileByFilename(name)) => {
                self.file_response(self.by_name.get(name), name)
            }
            Some(MessageRequest::FileContainingSymbol(name)) => {
                let name = name.strip_prefix('.').unwrap_or(name);
                self.file_response(self.by_symbol.get(name), name)
            }
            // The schema is proto3 and declares no extension.
            Some(MessageRequest::AllExtensionNumbersOfType(name))
                if self.by_symbol.contains_key(name) =>
            {
                let (base_type_name, extension_number) = (name.clone(), Vec::new());
                MessageResponse::AllExtensionNumbersResponse(ExtensionNumberResponse {
                    base_type_name,
                    extension_number,
                })
            }
            Some(MessageRequest::AllExtensionNumbersOfType(name)) => not_found_response(name),
            Some(MessageRequest::FileContainingExtension(extension)) => not_found_response(
                &format!("{} {}", extension.containing_type, extension.extension_number),
            ),
            None => error_response(INVALID_ARGUMENT, "message_request is not set".to_owned()),
        };
        let (valid_host, original_request) = (request.host.clone(), Some(request));
        let message_response = Some(response);
        Ok(ServerReflectionResponse { valid_host, original_request, message_response }
            .encode_to_vec())
    }

    fn file_response(&self, index: Option<&usize>, name: &str) -> MessageResponse {
        let Some(first) = index else { return not_found_response(name) };
        let mut order = vec![*first];
        let mut next = 0;
        while let Some(at) = order.get(next) {
            next += 1;
            for dependency in &self.files[*at].dependencies {
                if let Some(at) = self.by_name.get(dependency).filter(|at| !order.contains(at)) {
                    order.push(*at);
                }
            }
        }
        let descriptors = order.iter().map(|at| self.files[*at].descriptor.clone());
        MessageResponse::FileDescriptorResponse(FileDescriptorResponse {
            file_descriptor_proto: descriptors.collect(),
        })
    }
}

fn full_name(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

fn not_found_response(name: &str) -> MessageResponse {
    error_response(NOT_FOUND, format!("not found: {name}"))
}

fn error_response(error_code: i32, error_message: String) -> MessageResponse {
    MessageResponse::ErrorResponse(ErrorResponse { error_code, error_message })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send_request(message: MessageRequest) -> MessageResponse {
        let schema = Schema::from_descriptors(DESCRIPTORS).expect("the schema is well-formed");
        let request =
            ServerReflectionRequest { host: "h".to_owned(), message_request: Some(message) };
        let response =
            schema.respond(&request.encode_to_vec()).expect("the request is well-formed");
        let response = ServerReflectionResponse::decode(&*response).expect("a valid response");
        assert_eq!(response.original_request, Some(request));
        assert_eq!(response.valid_host, "h");
        response.message_response.expect("the response has a message")
    }

    fn file_names(response: &MessageResponse) -> Vec<String> {
        let MessageResponse::FileDescriptorResponse(files) = response else {
            panic!("no files: {response:?}")
        };
        let files = files.file_descriptor_proto.iter();
        files.map(|file| FileHead::decode(&**file).expect("a descriptor").name).collect()
    }

    #[test]
    fn reflection_lists_every_service() {
        let MessageResponse::ListServicesResponse(list) =
            send_request(MessageRequest::ListServices("*".to_owned()))
        else {
            panic!("no list")
        };
        let names: Vec<_> = list.service.iter().map(|service| &*service.name).collect();
        assert_eq!(
            names,
            [
                "BiRequestStream",
                "Request",
                "grpc.health.v1.Health",
                "grpc.reflection.v1.ServerReflection",
                "grpc.reflection.v1alpha.ServerReflection",
                "nacre.config.v1.ConfigService",
                "nacre.events.v1.EventService",
                "nacre.lock.v1.LockService",
                "nacre.naming.v1.NamingService",
                "nacre.site.v1.SiteService",
            ]
        );
    }

    #[test]
    fn reflection_by_symbol_returns_the_declaring_file_and_its_imports() {
        let nacos = ["nacos_grpc_service.proto", "google/protobuf/any.proto"];
        for symbol in ["Request", "Request.request", ".Payload", "Metadata"] {
            let found = send_request(MessageRequest::FileContainingSymbol(symbol.to_owned()));
            assert_eq!(file_names(&found), nacos, "{symbol}");
        }
        let status = "grpc.health.v1.HealthCheckResponse.ServingStatus".to_owned();
        let found = send_request(MessageRequest::FileContainingSymbol(status));
        assert_eq!(file_names(&found), ["grpc/health/v1/health.proto"]);
        let found =
            send_request(MessageRequest::FileByFilename("google/protobuf/any.proto".to_owned()));
        assert_eq!(file_names(&found), ["google/protobuf/any.proto"]);
    }

    #[test]
    fn reflection_returns_not_found_for_unknown_names() {
        let extension = ExtensionRequest { containing_type: "Payload".into(), extension_number: 1 };
        for request in [
            MessageRequest::FileByFilename("no.proto".to_owned()),
            MessageRequest::FileContainingSymbol("No".to_owned()),
            MessageRequest::FileContainingExtension(extension),
            MessageRequest::AllExtensionNumbersOfType("No".to_owned()),
        ] {
            let MessageResponse::ErrorResponse(error) = send_request(request) else {
                panic!("no error")
            };
            assert_eq!(error.error_code, NOT_FOUND);
        }
        let numbers = send_request(MessageRequest::AllExtensionNumbersOfType("Payload".to_owned()));
        let MessageResponse::AllExtensionNumbersResponse(found) = numbers else {
            panic!("{numbers:?}")
        };
        assert!(found.extension_number.is_empty());
        let schema = Schema::default();
        let response = schema.respond(&[]).expect("an empty message is valid protobuf");
        let response = ServerReflectionResponse::decode(&*response).expect("a response");
        let Some(MessageResponse::ErrorResponse(error)) = response.message_response else {
            panic!("no error")
        };
        assert_eq!(error.error_code, INVALID_ARGUMENT);
        assert!(schema.respond(&[0xff]).is_err());
    }
}
