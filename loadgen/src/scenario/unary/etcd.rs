//! etcd's nearest equivalents of publishing and querying a config: `Put` and `Range` of its KV
//! service. The few protobuf fields are encoded by hand.

use super::{CONTENT_BYTES, Plan};
use crate::check::ResponseChecker;
use crate::scenario::feed::{self, RequestSource, WriteGenerator};

pub(super) const PUT_PATH: &str = "/etcdserverpb.KV/Put";
pub(super) const RANGE_PATH: &str = "/etcdserverpb.KV/Range";

/// Protobuf tags: a request's `key`, `PutRequest.value`, `KeyValue.value`, a response's `header`.
const KEY: u8 = 1 << 3 | 2;
const PUT_VALUE: u8 = 2 << 3 | 2;
const STORED_VALUE: u8 = 5 << 3 | 2;
const HEADER: u8 = 1 << 3 | 2;

/// `RangeRequest.serializable = true`: a read from the member's own state, like a config query.
const SERIALIZABLE: [u8; 2] = [7 << 3, 1];

/// The encoding of `count = 1`, the last field of a `RangeResponse`.
const COUNT_ONE: [u8; 2] = [4 << 3, 1];

pub(super) fn put_requests(plan: &Plan) -> (RequestSource, ResponseChecker) {
    let key = feed::service_name(&plan.run, 0);
    let value = format!("{:x<CONTENT_BYTES$}", feed::format_sequence(0));
    let message = encode_grpc_message(&[
        pb_field(KEY, key.as_bytes()),
        pb_field(PUT_VALUE, value.as_bytes()),
    ]);
    let test = |response: &[u8]| match response.first() {
        Some(&HEADER) => Ok(()),
        _ => Err("a PutResponse without a header".to_owned()),
    };
    let feed = WriteGenerator::from_template(message, &key, plan.services, plan.connections);
    (RequestSource::Register(feed), ResponseChecker::without_envelope(Box::new(test)))
}

pub(super) fn range_requests(plan: &Plan) -> (RequestSource, ResponseChecker) {
    let range = |at| {
        encode_grpc_message(&[
            pb_field(KEY, feed::service_name(&plan.run, at).as_bytes()),
            SERIALIZABLE.into(),
        ])
    };
    (
        RequestSource::Cycle((0..plan.services).map(range).collect()),
        ResponseChecker::without_envelope(Box::new(check_response)),
    )
}

fn check_response(response: &[u8]) -> Result<(), String> {
    let before_value = response
        .strip_suffix(&COUNT_ONE)
        .and_then(|rest| rest.get(..rest.len().checked_sub(CONTENT_BYTES)?));
    match before_value {
        Some(bytes) if bytes.ends_with(&encode_field_head(STORED_VALUE, CONTENT_BYTES)) => Ok(()),
        _ => Err(format!("a RangeResponse without one value of {CONTENT_BYTES} bytes")),
    }
}

fn encode_field_head(key: u8, mut length: usize) -> Vec<u8> {
    let mut head = vec![key];
    while length >= 0x80 {
        head.push(length as u8 | 0x80);
        length >>= 7;
    }
    head.push(length as u8);
    head
}

fn pb_field(key: u8, value: &[u8]) -> Vec<u8> {
    [&encode_field_head(key, value.len()), value].concat()
}

fn encode_grpc_message(fields: &[Vec<u8>]) -> Vec<u8> {
    let body = fields.concat();
    [&[0][..], &(body.len() as u32).to_be_bytes(), &body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_response_without_value_is_rejected() {
        let response = |bytes: usize| {
            let stored = [pb_field(KEY, b"k"), pb_field(STORED_VALUE, &vec![b'x'; bytes])].concat();
            [pb_field(HEADER, &[8, 1]), pb_field(2 << 3 | 2, &stored), COUNT_ONE.into()].concat()
        };
        assert_eq!(check_response(&response(CONTENT_BYTES)), Ok(()));
        assert!(check_response(&response(CONTENT_BYTES - 1)).is_err());
        assert!(check_response(&pb_field(HEADER, &[8, 1])).is_err(), "the key does not exist");
    }
}
