//! Boundary values for every field of the typed API, of Nacos' gRPC requests and of xDS requests.

use super::{BoundaryValues, IP, NAME, abbreviate, run_with_validation_on_and_off};
use crate::wire::support::{WAIT, client, client_as};
use nacre_client::http2::frame::{self, flag, kind};
use nacre_client::raw::{RawPeer, header_block_with};
use nacre_client::{ClientError, Profile};
use nacre_proto::request::{Kind, Module};
use nacre_proto::standard::reflection::DESCRIPTORS;
use nacre_proto::xds::discovery::DiscoveryRequest;
use nacre_testkit::server::Server;
use prost::Message;
use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind as FieldKind, MapKey, MessageDescriptor,
    Value as Field,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const ELEMENTS_MAX: usize = 70_000;

/// Sends one message and waits for the first response frame. Idle streams end at their deadline.
fn probe(server: &Server, path: &str, message: &impl Message, what: &str) {
    call_encoded(server, path, &message.encode_to_vec(), "", what);
}

pub fn call_encoded(server: &Server, path: &str, message: &[u8], token: &str, what: &str) {
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).expect(what);
    let timeout = if token.is_empty() { "100m" } else { "2S" };
    let block = header_block_with(path, &[("grpc-timeout", timeout), ("accesstoken", token)]);
    let mut bytes = Vec::new();
    frame::put_frame(kind::HEADERS, flag::END_HEADERS, 1, &block, &mut bytes);
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let framed = [&[0], &length[..], message].concat();
    for chunk in framed.chunks(frame::FRAME_BYTES_MAX) {
        frame::put_frame(kind::DATA, 0, 1, chunk, &mut bytes);
    }
    if !path.contains("envoy") {
        frame::put_frame(kind::DATA, flag::END_STREAM, 1, &[], &mut bytes);
    }
    peer.send(&bytes).expect(what);
    let is_response = |kind| [kind::HEADERS, kind::RST_STREAM].contains(&kind);
    peer.wait_for(WAIT, |frame| is_response(frame.head.kind)).expect(what);
}

pub fn valid_message(descriptor: &MessageDescriptor) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields().filter(|field| !field.is_list() && !field.is_map()) {
        let value = match (field.kind(), field.name()) {
            (FieldKind::Message(inner), _) => Field::Message(valid_message(&inner)),
            (FieldKind::String, "ip") => Field::String(IP.to_owned()),
            (FieldKind::String, "name" | "data_id" | "content") => Field::String(NAME.to_owned()),
            (FieldKind::Uint32, "port") => Field::U32(1),
            _ => continue,
        };
        message.set_field(&field, value);
    }
    message
}

fn boundary_scalar_values(kind: &FieldKind, values: &mut BoundaryValues) -> Vec<Field> {
    match kind {
        FieldKind::String => values.boundary_strings().into_iter().map(Field::String).collect(),
        FieldKind::Bytes => {
            values.boundary_strings().into_iter().map(|it| Field::Bytes(it.into())).collect()
        }
        FieldKind::Bool => vec![Field::Bool(true), Field::Bool(false)],
        FieldKind::Double => {
            [f64::NAN, f64::INFINITY, -1.0, f64::MIN_POSITIVE].map(Field::F64).into()
        }
        FieldKind::Int32 => [-1, i32::MIN, i32::MAX].map(Field::I32).into(),
        FieldKind::Uint32 => [0, 65_536, 1 << 31, u32::MAX].map(Field::U32).into(),
        FieldKind::Uint64 => [0, 1 << 63, u64::MAX].map(Field::U64).into(),
        FieldKind::Enum(_) => [-1, 0, i32::MAX].map(Field::EnumNumber).into(),
        FieldKind::Message(inner) => {
            boundary_messages(inner, values).into_iter().map(|(_, it)| Field::Message(it)).collect()
        }
        other => panic!("add boundary values for {other:?}"),
    }
}

fn boundary_field_values(field: &FieldDescriptor, values: &mut BoundaryValues) -> Vec<Field> {
    if field.is_map() {
        let pair =
            |key: &str, value: &str| (MapKey::String(key.into()), Field::String(value.into()));
        let strings = values.boundary_strings();
        let one = strings.iter().map(|text| Field::Map([pair(text, text)].into()));
        let many = (0..ELEMENTS_MAX).map(|key| pair(&key.to_string(), ""));
        return one.chain([Field::Map(many.collect())]).collect();
    }
    let all = boundary_scalar_values(&field.kind(), values);
    if !field.is_list() {
        return all;
    }
    let many = vec![Field::default_value(&field.kind()); ELEMENTS_MAX];
    all.into_iter().map(|one| vec![one]).chain([many]).map(Field::List).collect()
}

/// Returns (field name, message) pairs, each with one boundary value, plus an empty message.
fn boundary_messages(
    descriptor: &MessageDescriptor,
    values: &mut BoundaryValues,
) -> Vec<(String, DynamicMessage)> {
    let mut all = vec![("no field".to_owned(), DynamicMessage::new(descriptor.clone()))];
    for field in descriptor.fields() {
        for value in boundary_field_values(&field, values) {
            let mut message = valid_message(descriptor);
            message.set_field(&field, value);
            all.push((field.name().to_owned(), message));
        }
    }
    all
}

#[test]
fn every_proto_field_handles_boundary_values() {
    let send = |server: &Server, values: &mut BoundaryValues| {
        let pool = DescriptorPool::decode(DESCRIPTORS).unwrap();
        // Skip Nacos' own services: they carry JSON and have their own test below.
        let services = pool.services().filter(|service| !service.package_name().is_empty());
        let mut requests = 0;
        for service in services {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                for (field, message) in boundary_messages(&method.input(), values) {
                    probe(server, &path, &message, &format!("{path} with {field}"));
                    requests += 1;
                }
            }
        }
        requests
    };
    run_with_validation_on_and_off(send, 400);
}

#[test]
fn xds_resource_names_handle_boundary_values() {
    const PATH: &str =
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
    const TYPES: [&str; 4] = [
        "listener.v3.Listener",
        "route.v3.RouteConfiguration",
        "cluster.v3.Cluster",
        "endpoint.v3.ClusterLoadAssignment",
    ];
    let send = |server: &Server, values: &mut BoundaryValues| {
        let mut requests = 0;
        for (kind, text) in
            TYPES.iter().flat_map(|it| values.boundary_strings().into_iter().map(move |t| (it, t)))
        {
            let request = DiscoveryRequest {
                type_url: format!("type.googleapis.com/envoy.config.{kind}"),
                resource_names: vec![format!("{text}.{text}.{text}.nacos"), text.clone()],
                ..DiscoveryRequest::default()
            };
            probe(server, PATH, &request, &format!("{kind} {}", abbreviate(&text)));
            requests += 1;
        }
        requests
    };
    run_with_validation_on_and_off(send, 20);
}

/// Returns the recorded request with the most fields for each request type and operation.
pub fn recorded_requests() -> BTreeMap<(String, String), Value> {
    let mut largest = BTreeMap::<_, Value>::new();
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto/testdata/requests");
    let mut files: Vec<_> = std::fs::read_dir(dir).unwrap().map(|it| it.unwrap().path()).collect();
    files.sort();
    for text in files.iter().map(|file| std::fs::read_to_string(file).unwrap()) {
        for mut sample in text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
            let mut body = sample["body"].take();
            for pointer in json_pointers(&body).iter().filter(|pointer| pointer.ends_with("/ip")) {
                *body.pointer_mut(pointer).unwrap() = IP.into();
            }
            let key = (sample["type"].as_str().unwrap().to_owned(), body["type"].to_string());
            let current = largest.entry(key).or_default();
            if json_pointers(&body).len() >= json_pointers(current).len() {
                *current = body;
            }
        }
    }
    largest.retain(|(kind, _), _| Kind::from_type_name(kind).module() != Module::Internal);
    largest
}

/// The JSON pointers of all members, and of the first element of each array.
pub fn json_pointers(value: &Value) -> Vec<String> {
    let children: Vec<(&str, &Value)> = match value {
        Value::Object(members) => members.iter().map(|(key, it)| (key.as_str(), it)).collect(),
        Value::Array(items) => items.first().map(|first| ("0", first)).into_iter().collect(),
        _ => Vec::new(),
    };
    let child_pointers = |(key, child): (&str, &Value)| {
        let pointer = format!("/{}", key.replace('~', "~0").replace('/', "~1"));
        let nested: Vec<_> =
            json_pointers(child).iter().map(|it| format!("{pointer}{it}")).collect();
        nested.into_iter().chain([pointer])
    };
    children.into_iter().flat_map(child_pointers).collect()
}

fn boundary_json_values(recorded: &Value, values: &mut BoundaryValues) -> Vec<Value> {
    let number = |text: String| serde_json::from_str(&text).unwrap_or(Value::String(text));
    let mut all: Vec<Value> = match recorded {
        Value::Number(_) => values.numbers().into_iter().map(number).collect(),
        Value::Bool(flag) => vec![json!(!flag)],
        Value::Array(_) => {
            let one = values.boundary_strings().into_iter().map(|text| json!([text]));
            one.chain([json!([]), json!([null]), json!(vec![json!({}); ELEMENTS_MAX])]).collect()
        }
        Value::Object(_) => {
            let many = (0..ELEMENTS_MAX).map(|key| (key.to_string(), json!(""))).collect();
            let one = values.boundary_strings().into_iter().map(|text| json!({ &text: text }));
            one.chain([json!({}), Value::Object(many)]).collect()
        }
        _ => values.boundary_strings().into_iter().map(Value::String).collect(),
    };
    all.push(Value::Null);
    all
}

#[test]
fn every_nacos_request_field_handles_boundary_values() {
    let recorded = recorded_requests();
    for kind in Kind::ALL.into_iter().filter(|kind| kind.module() != Module::Internal) {
        let is_recorded = recorded.keys().any(|(name, _)| Kind::from_type_name(name) == kind);
        assert!(is_recorded, "add a request of type {} to proto/testdata", kind.name());
    }
    let send = |server: &Server, values: &mut BoundaryValues| {
        let mut requests = 0;
        for ((kind, _), body) in &recorded {
            let client = client(server);
            for pointer in json_pointers(body) {
                for value in boundary_json_values(body.pointer(&pointer).unwrap(), values) {
                    let what = format!("{kind} with {pointer}={}", abbreviate(&value.to_string()));
                    let mut body = body.clone();
                    *body.pointer_mut(&pointer).unwrap() = value;
                    client.call_raw(kind, body.to_string().as_bytes(), &[]).expect(&what);
                    requests += 1;
                }
            }
            for text in values.boundary_strings() {
                let headers = ["app", "accessToken", "Vipserver-Tag"].map(|name| (name, &*text));
                let profile = Profile {
                    version: text.clone(),
                    tenant: Some(text.clone()),
                    client_ip: text.clone(),
                    ..Profile::default()
                };
                let sender = client_as(server, profile);
                let sent = sender.call_raw(kind, body.to_string().as_bytes(), &headers);
                let has_response = matches!(sent, Ok(_) | Err(ClientError::Grpc { .. }));
                assert!(has_response, "{kind} from {}: {sent:?}", abbreviate(&text));
            }
        }
        requests
    };
    run_with_validation_on_and_off(send, 700);
}
