//! An echo server on nacre's socket engine, with fixed request and response sizes and no protocol.
//! Given the sizes of a real call, a load generator measures the cost of the engine alone.
//!
//! Budget: with 1,000 connections, a HealthCheck may cost 1.3 times as much as one echo.
//!
//! `bare_engine_echo ADDRESS [--cores 0,1] [--request-bytes N] [--answer-bytes N]`
//!
//! With `--request-bytes 0` (the default) each received chunk gets one response. Each line on stdin
//! prints the number of responses, CPU time and resident memory; EOF stops the server.

use nacre_node::reactor::parker::Parker;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::{Clock, Epoch};
use nacre_runtime::engine::{
    CloseCause, Engine, EngineConfig, Handler, SendQueues, Socket, check_address_unused, event_fd,
};
use nacre_runtime::process::cores::spawn_core;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Debug, Clone)]
struct EchoConfig {
    address: SocketAddr,
    request_bytes: usize,
    response: Arc<[u8]>,
}

struct EchoHandler {
    config: EchoConfig,
    partial: Vec<usize>,
    responses: u64,
}

impl Handler for EchoHandler {
    fn on_accepted(&mut self, _: &mut SendQueues, socket: Socket, _: SocketAddr) {
        let slot = socket.slot as usize;
        if self.partial.len() <= slot {
            self.partial.resize(slot + 1, 0);
        }
        self.partial[slot] = 0;
    }

    fn on_data(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) {
        let partial = &mut self.partial[socket.slot as usize];
        *partial += bytes.len();
        // With a request size of 0 each chunk is one request, whatever its size.
        let request_bytes =
            if self.config.request_bytes > 0 { self.config.request_bytes } else { *partial };
        let responses = *partial / request_bytes;
        *partial %= request_bytes;
        self.responses += responses as u64;
        for _ in 0..responses {
            sends.send(socket, &self.config.response);
        }
    }

    fn on_sent(&mut self, _: &mut SendQueues, _: Socket, _: usize) {}

    fn on_closed(&mut self, _: &mut SendQueues, _: Socket, _: CloseCause) {}
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (config, cores) = parse_arguments()?;
    check_address_unused(config.address)?;
    let epoch = Epoch::now();
    let stop = Arc::new(AtomicBool::new(false));
    let responses = Arc::new(AtomicU64::new(0));
    let mut core_wakers = Vec::new();
    let mut running = Vec::new();
    for core in cores {
        let core_waker = Arc::new(CoreWaker::new(event_fd()?));
        core_wakers.push(core_waker.clone());
        let (config, stop, responses) = (config.clone(), stop.clone(), responses.clone());
        running.push(spawn_core(core, move || serve(config, core_waker, epoch, stop, responses))?);
    }
    println!("bare engine on {}", config.address);
    let mut line = String::new();
    while std::io::stdin().read_line(&mut line)? > 0 {
        print_stats(&responses);
        line.clear();
    }
    stop.store(true, Ordering::Release);
    core_wakers.iter().for_each(|core_waker| core_waker.wake());
    for core in running {
        core.join()?;
    }
    print_stats(&responses);
    Ok(())
}

async fn serve(
    config: EchoConfig,
    core_waker: Arc<CoreWaker>,
    epoch: Epoch,
    stop: Arc<AtomicBool>,
    responses: Arc<AtomicU64>,
) {
    let mut engine =
        Engine::new(&EngineConfig::default(), &*core_waker).expect("the host offers io_uring");
    engine.listen(&[config.address]).expect("checked to be free");
    let parker = Parker::new(core_waker, epoch, &mut engine).expect("a descriptor to wait on");
    let mut clock = Clock::new(epoch);
    let mut echo = EchoHandler { config, partial: Vec::new(), responses: 0 };
    while !stop.load(Ordering::Acquire) {
        let now_ms = clock.start_iteration().now.tick_ms;
        let turn = engine.run_turn(now_ms, &mut echo);
        responses.fetch_add(std::mem::take(&mut echo.responses), Ordering::Relaxed);
        let is_running = || !stop.load(Ordering::Acquire);
        parker.park(&mut engine, turn, now_ms, None, is_running).await;
    }
    eprintln!("{:?}", engine.sends().counters());
}

fn print_stats(responses: &AtomicU64) {
    let answers = responses.load(Ordering::Relaxed);
    let cpu_us = cpu_time_us().unwrap_or(0);
    let rss_kb = resident_kb().unwrap_or(0);
    println!("answers {answers} cpu_us {cpu_us} rss_kb {rss_kb}");
}

/// User and system time of this process, with a resolution of 10 ms.
fn cpu_time_us() -> Option<u64> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?;
    Some(ticks * 10_000)
}

fn resident_kb() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse().ok()
}

fn parse_arguments() -> Result<(EchoConfig, Vec<usize>), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let address = arguments.next().ok_or("which address?")?.parse()?;
    let (mut cores, mut request_bytes, mut response_bytes) = (vec![0], 0, 100);
    while let Some(name) = arguments.next() {
        let value = arguments.next().ok_or("a value is missing")?;
        match name.as_str() {
            "--cores" => {
                cores = value.split(',').map(str::parse).collect::<Result<_, _>>()?;
            }
            "--request-bytes" => request_bytes = value.parse()?,
            "--answer-bytes" => response_bytes = value.parse()?,
            _ => return Err(format!("unknown argument {name}").into()),
        }
    }
    Ok((EchoConfig { address, request_bytes, response: vec![7; response_bytes].into() }, cores))
}
