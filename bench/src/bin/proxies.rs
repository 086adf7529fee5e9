//! Opens xDS streams that watch all services, as Envoy does. Measures the server's CPU time and
//! push latency per change, and its memory per stream. Started by the `bench/mesh` script.
//!
//!     proxies HTTP_ADDRESS PID SERVICES whole|delta

use nacre_client::clock::now;
use nacre_client::messages::GrpcStream;
use nacre_client::raw::RawError;
use nacre_proto::standard::Message;
use nacre_proto::xds::discovery::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};
use nacre_proto::xds::envoy::Cluster;
use std::fs;
use std::io::{Error, Read, Result, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const SOTW_PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const DELTA_PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const CLUSTERS_TYPE: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const ENDPOINTS_TYPE: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";

const STREAM_COUNTS: [usize; 4] = [1, 10, 100, 1_000];
const CHANGES: u32 = 50;
const TIMEOUT: Duration = Duration::from_secs(60);
/// A stream that is idle for this long is assumed to have no responses pending.
const IDLE_TIME: Duration = Duration::from_millis(300);

/// A state-of-the-world (SotW) or delta stream, subscribed to all clusters and their endpoints.
enum XdsStream {
    Sotw(GrpcStream<DiscoveryResponse>, Vec<String>),
    Delta(GrpcStream<DeltaDiscoveryResponse>),
}

fn to_io_error(error: RawError) -> Error {
    Error::other(error.to_string())
}

impl XdsStream {
    fn open(addr: SocketAddr, is_delta: bool) -> Result<Self> {
        let stream = if is_delta { Self::open_delta(addr) } else { Self::open_sotw(addr) };
        stream.map_err(to_io_error)
    }

    fn open_sotw(addr: SocketAddr) -> std::result::Result<Self, RawError> {
        let mut messages = GrpcStream::<DiscoveryResponse>::open(addr, SOTW_PATH, &[], TIMEOUT)?;
        let type_url = CLUSTERS_TYPE.to_owned();
        messages.send(&DiscoveryRequest { type_url, ..DiscoveryRequest::default() })?;
        let clusters = messages.next(TIMEOUT)?;
        let names = clusters.resources.iter().map(|any| cluster_name(&any.value)).collect();
        let mut stream = Self::Sotw(messages, names);
        stream.ack_sotw(&clusters)?;
        if let Self::Sotw(messages, names) = &mut stream {
            messages.send(&DiscoveryRequest {
                type_url: ENDPOINTS_TYPE.to_owned(),
                resource_names: names.clone(),
                ..DiscoveryRequest::default()
            })?;
        }
        Ok(stream)
    }

    fn ack_sotw(&mut self, response: &DiscoveryResponse) -> std::result::Result<(), RawError> {
        let Self::Sotw(messages, names) = self else { return Ok(()) };
        messages.send(&DiscoveryRequest {
            version_info: response.version_info.clone(),
            response_nonce: response.nonce.clone(),
            type_url: response.type_url.clone(),
            resource_names: if response.type_url == ENDPOINTS_TYPE {
                names.clone()
            } else {
                vec![]
            },
            ..DiscoveryRequest::default()
        })
    }

    fn open_delta(addr: SocketAddr) -> std::result::Result<Self, RawError> {
        let mut messages =
            GrpcStream::<DeltaDiscoveryResponse>::open(addr, DELTA_PATH, &[], TIMEOUT)?;
        let type_url = CLUSTERS_TYPE.to_owned();
        messages.send(&DeltaDiscoveryRequest { type_url, ..DeltaDiscoveryRequest::default() })?;
        let clusters = messages.next(TIMEOUT)?;
        ack_delta(&mut messages, &clusters)?;
        messages.send(&DeltaDiscoveryRequest {
            type_url: ENDPOINTS_TYPE.to_owned(),
            resource_names_subscribe: clusters
                .resources
                .into_iter()
                .map(|item| item.name)
                .collect(),
            ..DeltaDiscoveryRequest::default()
        })?;
        Ok(Self::Delta(messages))
    }

    /// Reads and acknowledges the next response. Returns the number of its resources.
    fn receive_and_ack(&mut self, timeout: Duration) -> std::result::Result<usize, RawError> {
        match self {
            Self::Sotw(messages, _) => {
                let response = messages.next(timeout)?;
                self.ack_sotw(&response)?;
                Ok(response.resources.len())
            }
            Self::Delta(messages) => {
                let response = messages.next(timeout)?;
                ack_delta(messages, &response)?;
                Ok(response.resources.len())
            }
        }
    }
}

fn ack_delta(
    messages: &mut GrpcStream<DeltaDiscoveryResponse>,
    response: &DeltaDiscoveryResponse,
) -> std::result::Result<(), RawError> {
    messages.send(&DeltaDiscoveryRequest {
        type_url: response.type_url.clone(),
        response_nonce: response.nonce.clone(),
        ..DeltaDiscoveryRequest::default()
    })
}

fn cluster_name(cluster: &[u8]) -> String {
    Cluster::decode(cluster).map(|cluster| cluster.name).unwrap_or_default()
}

fn set_weight(http: SocketAddr, service: usize, weight: u32) -> Result<()> {
    let instance = format!("serviceName=s{service}&ip=127.0.0.1&port=80&ephemeral=false");
    let mut stream = TcpStream::connect(http)?;
    let head = "Host: x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    let path = format!("/nacos/v1/ns/instance?{instance}&weight={weight}");
    stream.write_all(format!("POST {path} HTTP/1.1\r\n{head}").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    if response.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(Error::other(response)) }
}

fn cpu_ns(pid: &str) -> Result<u64> {
    let mut sum = 0;
    for task in fs::read_dir(format!("/proc/{pid}/task"))? {
        let stat = fs::read_to_string(task?.path().join("schedstat"))?;
        sum += stat.split(' ').next().and_then(|ran| ran.parse::<u64>().ok()).unwrap_or_default();
    }
    Ok(sum)
}

fn resident_bytes(pid: &str) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.map(|kib| kib * 1_024).ok_or_else(|| Error::other("no VmRSS"))
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [http, pid, services, protocol] = &arguments[..] else {
        return Err(Error::other("usage: proxies HTTP_ADDRESS PID SERVICES whole|delta"));
    };
    let http: SocketAddr = http.parse().map_err(Error::other)?;
    let services: usize = services.parse().map_err(Error::other)?;
    let grpc = SocketAddr::new(http.ip(), http.port() + 1_000);
    let mut streams: Vec<XdsStream> = Vec::new();
    let mut weight = 1;
    for wanted in STREAM_COUNTS {
        let (before, had) = (resident_bytes(pid)?, streams.len());
        while streams.len() < wanted {
            let mut stream = XdsStream::open(grpc, protocol == "delta")?;
            let mut endpoints = 0;
            while endpoints < services {
                endpoints += stream.receive_and_ack(TIMEOUT).map_err(to_io_error)?;
            }
            streams.push(stream);
        }
        let each = resident_bytes(pid)?.saturating_sub(before) / (wanted - had) as u64;
        // Drain the stream's initial responses, so that they are not measured as a change.
        while streams[wanted - 1].receive_and_ack(IDLE_TIME).is_ok() {}
        let (started, cpu) = (now(), cpu_ns(pid)?);
        let (mut slowest, mut behind) = (Duration::ZERO, Duration::ZERO);
        for round in 0..CHANGES {
            weight = weight % 100 + 1;
            let started = now();
            set_weight(http, round as usize * 7 % services, weight + 1)?;
            let accepted = now();
            for stream in &mut streams {
                let resources = stream.receive_and_ack(TIMEOUT).map_err(to_io_error)?;
                assert_eq!(resources, 1, "a change is one resource");
            }
            slowest = slowest.max(started.elapsed());
            behind = behind.max(accepted.elapsed());
        }
        let (time, cpu) = (started.elapsed() / CHANGES, (cpu_ns(pid)? - cpu) / u64::from(CHANGES));
        println!(
            "{protocol}, {wanted} streams: a change takes {} us CPU and {time:?} until the last \
             has it (max {slowest:?}, {behind:?} after its answer); a stream {} KB",
            cpu / 1_000,
            each / 1_000
        );
    }
    Ok(())
}
