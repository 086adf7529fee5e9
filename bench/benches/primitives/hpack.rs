//! The cost of decoding a grpc-java client's HPACK header blocks. The first block has literal
//! fields; later blocks have a one-byte table index per field.

use nacre_bench::gauge::BenchRunner;
use nacre_transport::http2::hpack::decode::DecodeBuffers;
use nacre_transport::http2::hpack::{Atoms, Head, Table, decode};
use std::hint::black_box;

/// Time budget for the first header block, which adds six table entries of interned strings.
const FIRST_BLOCK_NS: u64 = 900;

/// Time budget for decoding the header block of each request after the first: eight table lookups.
const LATER_BLOCK_NS: u64 = 120;

/// Size limits of a request's header list and of a core's interned header strings.
const HEADER_LIST_BYTES: usize = 16_384;
const ATOM_BYTES: usize = 1 << 20;

/// Header fields that a client sends as literals in its first request, and by index afterwards.
const LITERALS: [(&str, &str); 6] = [
    (":authority", "127.0.0.1:9848"),
    (":path", "/Request/request"),
    ("content-type", "application/grpc"),
    ("te", "trailers"),
    ("user-agent", "grpc-java-netty/1.57.2"),
    ("grpc-accept-encoding", "gzip"),
];

/// `:method: POST` and `:scheme: http` of the static table (RFC 7541, appendix A).
const METHOD_AND_SCHEME: [u8; 2] = [0x80 | 3, 0x80 | 6];

const FIRST_DYNAMIC_INDEX: u8 = 62;

fn literal_header_block() -> Vec<u8> {
    let mut block = METHOD_AND_SCHEME.to_vec();
    for (name, value) in LITERALS {
        block.push(0x40);
        for text in [name, value] {
            block.push(text.len() as u8);
            block.extend_from_slice(text.as_bytes());
        }
    }
    block
}

fn indexed_header_block() -> Vec<u8> {
    let mut block = METHOD_AND_SCHEME.to_vec();
    block.extend((0..LITERALS.len() as u8).rev().map(|back| 0x80 | (FIRST_DYNAMIC_INDEX + back)));
    block
}

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let (first, later) = (literal_header_block(), indexed_header_block());
    let mut atoms = Atoms::new(ATOM_BYTES);
    let mut strings = DecodeBuffers::default();
    let mut head = Head::default();
    // Intern the strings through another connection first, as on a server with several clients.
    let mut other = Table::default();
    decode(&first, &mut other, &mut atoms, &mut strings, &mut head).expect("a good block");
    gauge.measure("hpack: a client's first block", FIRST_BLOCK_NS, 10_000, |_| {
        let mut table = Table::default();
        head.clear(HEADER_LIST_BYTES);
        let done = decode(black_box(&first), &mut table, &mut atoms, &mut strings, &mut head);
        black_box(done).expect("a good block");
        table.release(&mut atoms);
    });
    gauge.measure("hpack: every later block", LATER_BLOCK_NS, 10_000, |_| {
        head.clear(HEADER_LIST_BYTES);
        let done = decode(black_box(&later), &mut other, &mut atoms, &mut strings, &mut head);
        black_box(done).expect("a good block");
    });
}
