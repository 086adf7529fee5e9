//! The client side of HTTP/2, as far as a Nacos client needs it (RFC 9113, RFC 7541). No I/O.
//!
//! Independent of the server's HTTP/2 codec, so that the two share no bugs. Tested against `h2`.

pub mod frame;
pub mod hpack;
