//! Responses whose data is a message of nacre's own API. The compiler compares a handler's
//! return type with the response that its request declares.

use super::document::Document;
use super::input::Input;
use super::operation::IntoOutcome;
use super::{Outcome, Reply, response};
use nacre_messages::{Message, to_json};
use serde_json::Value;
use std::marker::PhantomData;

/// A message that is sent in an envelope, and streamed if it is long.
pub struct Json<T> {
    value: Value,
    held_bytes: usize,
    message: PhantomData<fn() -> T>,
}

impl<T: Message> Json<T> {
    /// Converts the message in one step. For a large one, call this in a job.
    pub fn new(message: &T) -> Self {
        Self { value: to_json(message), held_bytes: 0, message: PhantomData }
    }

    /// Charges the large strings of the message to the memory budget until they are sent.
    pub fn with_held_bytes(self, held_bytes: usize) -> Self {
        Self { held_bytes, ..self }
    }
}

impl<T: Message> IntoOutcome for Json<T> {
    type Data = T;

    fn into_outcome(self, input: &Input<'_>) -> Outcome {
        Document::from(self.value).with_held_bytes(self.held_bytes).into_outcome(input)
    }
}

/// A complete response, whose envelope has the JSON of a `T`.
pub struct Encoded<T>(Reply, PhantomData<T>);

impl<T: Message> Encoded<T> {
    /// Wraps a response that the handler has encoded, such as a list that is written row by row.
    /// The compiler cannot compare it with `T`, so a test must.
    pub fn new(reply: Reply) -> Self {
        Self(reply, PhantomData)
    }

    /// Encodes a message in one step, so that the response has a length.
    pub fn buffered(message: Json<T>) -> Self {
        Self::new(response::ok_envelope(message.value.to_string().as_bytes()))
    }
}

impl<T: Message> IntoOutcome for Encoded<T> {
    type Data = T;

    fn into_outcome(self, _: &Input<'_>) -> Outcome {
        Ok(self.0)
    }
}
