//! The messages of `grpc.testing.TestService`, as far as the interop cases use them.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub struct Payload {
    #[prost(bytes = "vec", tag = "2")]
    pub body: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct BoolValue {
    #[prost(bool, tag = "1")]
    pub value: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct EchoStatus {
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(string, tag = "2")]
    pub message: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct SimpleRequest {
    #[prost(int32, tag = "2")]
    pub response_size: i32,
    #[prost(message, tag = "3")]
    pub payload: Option<Payload>,
    #[prost(message, tag = "6")]
    pub response_compressed: Option<BoolValue>,
    #[prost(message, tag = "7")]
    pub response_status: Option<EchoStatus>,
    #[prost(message, tag = "8")]
    pub expect_compressed: Option<BoolValue>,
}

/// A unary response, or one message of a response stream.
#[derive(Clone, PartialEq, Message)]
pub struct Response {
    #[prost(message, tag = "1")]
    pub payload: Option<Payload>,
}

#[derive(Clone, PartialEq, Message)]
pub struct StreamingInputCallRequest {
    #[prost(message, tag = "1")]
    pub payload: Option<Payload>,
    #[prost(message, tag = "2")]
    pub expect_compressed: Option<BoolValue>,
}

#[derive(Clone, PartialEq, Message)]
pub struct StreamingInputCallResponse {
    #[prost(int32, tag = "1")]
    pub aggregated_payload_size: i32,
}

#[derive(Clone, PartialEq, Message)]
pub struct ResponseParameters {
    #[prost(int32, tag = "1")]
    pub size: i32,
    #[prost(message, tag = "3")]
    pub compressed: Option<BoolValue>,
}

#[derive(Clone, PartialEq, Message)]
pub struct StreamingOutputCallRequest {
    #[prost(message, repeated, tag = "2")]
    pub response_parameters: Vec<ResponseParameters>,
    #[prost(message, tag = "7")]
    pub response_status: Option<EchoStatus>,
}
