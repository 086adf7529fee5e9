//! Measures the server's memory per HTTP long poll, and the time from a config change until all
//! polls have a response. Needs a running server. Budgets: 5 KiB and 1 s.
//!
//!     nacre --cores 0 & taskset -c 1 target/dist/polls 127.0.0.1:8848 $! 15000

use std::io::{Error, Read, Result, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const DATA_ID: &str = "polled";
const GROUP: &str = "DEFAULT_GROUP";

const POLL_TIMEOUT_MS: u32 = 120_000;

/// Number of warm-up polls, so that the measurement counts only the marginal memory per poll.
const WARM_UP_POLLS: usize = 1_000;

const TIMEOUT: Duration = Duration::from_secs(30);

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, pid, polls] = &arguments[..] else {
        return Err(Error::other("usage: polls ADDRESS PID POLLS"));
    };
    let polls: usize = polls.parse().map_err(Error::other)?;
    publish_config(address, "first")?;
    for round in [WARM_UP_POLLS.min(polls), polls] {
        let before = resident_bytes(pid)?;
        let mut held = Vec::with_capacity(round);
        for _ in 0..round {
            held.push(open_long_poll(address)?);
        }
        // This publish is a barrier: the server responds to it only after reading all the polls.
        publish_config(address, "first")?;
        let bytes = resident_bytes(pid)?.saturating_sub(before) / round as u64;
        let started = now();
        publish_config(address, &format!("of round {round}"))?;
        let mut wrong = 0;
        for held in &mut held {
            wrong += usize::from(!read_response(held)?.contains(DATA_ID));
        }
        let last = started.elapsed();
        println!("{round} polls: {bytes} B each, all answered after {last:?}, {wrong} wrongly");
        publish_config(address, "first")?;
    }
    Ok(())
}

#[allow(clippy::disallowed_methods)]
fn now() -> Instant {
    Instant::now()
}

fn post_form(address: &str, path: &str, header: &str, body: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = body.len();
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: {address}\r\n{header}Content-Type: \
         application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(head.as_bytes())?;
    Ok(stream)
}

fn publish_config(address: &str, content: &str) -> Result<()> {
    let body = format!("dataId={DATA_ID}&group={GROUP}&content={}", content.replace(' ', "+"));
    let mut stream = post_form(address, "/nacos/v1/cs/configs", "", &body)?;
    let response = read_response(&mut stream)?;
    if response.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(Error::other(response)) }
}

/// Opens a long poll with the MD5 of the initial content, so the server holds it.
fn open_long_poll(address: &str) -> Result<TcpStream> {
    // The MD5 of the content "first".
    const MD5: &str = "8b04d5e3775d298e78455efc5ca404d5";
    let body = format!("Listening-Configs={DATA_ID}%02{GROUP}%02{MD5}%01");
    let header = format!("Long-Pulling-Timeout: {POLL_TIMEOUT_MS}\r\n");
    post_form(address, "/nacos/v1/cs/configs/listener", &header, &body)
}

/// Reads a response with a single `read`, which is enough for short responses.
fn read_response(stream: &mut TcpStream) -> Result<String> {
    let mut bytes = [0; 2_048];
    let read = stream.read(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes[..read]).into_owned())
}

fn resident_bytes(pid: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.map(|kib| kib * 1_024).ok_or_else(|| Error::other("no VmRSS"))
}
