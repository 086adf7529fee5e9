//! Tests of data transfer: echo, write coalescing, slow readers, buffer shortage and memory use.

use super::*;
use rustix::net::sockopt::{set_socket_recv_buffer_size, set_socket_send_buffer_size};

fn large_message_is_echoed_intact(kind: IoApi) {
    let mut bed = Harness::echo_server(kind);
    let (stream, socket) = bed.connect_pair();
    let bytes: Vec<u8> =
        (0..3_000_000_u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    let (mut reader, mut writer) = (stream.try_clone().unwrap(), stream);
    let sent = bytes.clone();
    let writing = spawn_peer(move || writer.write_all(&sent).map(|()| writer));
    let length = bytes.len();
    let reading = spawn_peer(move || {
        let mut back = vec![0; length];
        reader.read_exact(&mut back).map(|()| back)
    });
    bed.run_until("echoed", |engine, _| engine.sends().counters.sent_bytes == length as u64);
    let _open = writing.join().unwrap().unwrap();
    assert!(reading.join().unwrap().unwrap() == bytes);
    assert!(bed.connection_log(socket).bytes == bytes);
    assert_eq!(bed.engine.sends().unsent_bytes(), 0);
}

fn writes_of_one_turn_are_coalesced(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    let (mut stream, socket) = bed.connect_pair();
    let before = bed.engine.sends().counters().sends;
    for i in 0..1_000_u16 {
        bed.engine.sends().send(socket, &i.to_be_bytes());
    }
    assert_eq!(bed.engine.sends().unsent_bytes(), 2_000);
    bed.run_until("sent", |engine, _| engine.sends().unsent_bytes() == 0);
    assert_eq!(bed.engine.sends().counters().sends - before, 1);
    assert_eq!(bed.connection_log(socket).backlog, Some(0));
    let mut back = vec![0; 2_000];
    stream.read_exact(&mut back).unwrap();
    let expected: Vec<u8> = (0..1_000_u16).flat_map(u16::to_be_bytes).collect();
    assert_eq!(back, expected);
}

fn stalled_reader_is_disconnected_at_the_backlog_limit(kind: IoApi) {
    let config = EngineConfig { backlog_bytes_max: 1_000_000, ..config_for(kind) };
    let mut bed = Harness::new(&config);
    let (mut stream, socket) = bed.connect_pair();
    let (mut other, other_socket) = bed.connect_pair();
    let chunk = vec![7; 100_000];
    let mut last = 0;
    bed.run_until("ended", |engine, _| match engine.sends().send(socket, &chunk) {
        Some(backlog) => {
            assert!(backlog <= 1_000_000);
            last = backlog;
            false
        }
        None => true,
    });
    assert!(last > 800_000, "the bound is in bytes: {last}");
    bed.run_until("told", |_, record| record.logs[&socket].closed.is_some());
    assert_eq!(bed.connection_log(socket).closed, Some(CloseCause::BacklogFull));
    bed.run_until("gone", |engine, _| engine.occupied_slots() == 1);
    assert_eq!(bed.engine.sends().unsent_bytes(), 0);
    assert_eq!(bed.engine.sends().counters().closed_backlog_full, 1);
    bed.engine.sends().send(other_socket, b"unharmed");
    bed.run_until("sent", |engine, _| engine.sends().unsent_bytes() == 0);
    let mut reply = [0; 8];
    other.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"unharmed");
    // The server resets the connection, so that the kernel frees the unread data.
    let ended = stream.read_to_end(&mut Vec::new());
    assert_eq!(ended.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

fn slow_reader_has_a_backlog_and_receives_everything(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    let (mut stream, socket) = bed.connect_pair();
    let bytes: Vec<u8> = (0..8_000_000_u32).map(|i| (i % 251) as u8).collect();
    bed.engine.sends().send(socket, &bytes);
    // The kernel accepts only part of the data; the rest is the backlog.
    for _ in 0..50 {
        let now = bed.now_ms();
        bed.engine.run_turn(now, &mut bed.recorder);
    }
    assert!(bed.engine.sends().backlog(socket) > 0);
    let expected = bytes.clone();
    let reading = spawn_peer(move || {
        let mut back = vec![0; expected.len()];
        stream.read_exact(&mut back).map(|()| back == expected)
    });
    bed.run_until("drained", |engine, _| engine.sends().backlog(socket) == 0);
    assert!(reading.join().unwrap().unwrap());
    assert_eq!(bed.engine.sends().unsent_bytes(), 0);
}

fn slow_reader_starts_no_kernel_worker(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    for listener in &bed.engine.as_uring().listeners {
        // Accepted sockets inherit the small buffer, so the send blocks every few kilobytes.
        set_socket_send_buffer_size(&listener.fd, 4_096).unwrap();
    }
    let (mut stream, socket) = bed.connect_pair();
    set_socket_recv_buffer_size(&stream, 16_384).unwrap();
    let bytes = vec![7; 12_000_000];
    bed.engine.sends().send(socket, &bytes);
    let reading = spawn_peer(move || {
        let mut left = bytes.len();
        while left > 0 {
            // Read slowly, so that the sender has to wait for each TCP window.
            std::thread::sleep(Duration::from_micros(100));
            left -= stream.read(&mut [0; 4_096]).unwrap();
        }
    });
    bed.run_until("all sent", |engine, _| engine.sends().backlog(socket) == 0);
    reading.join().unwrap();
    let worker = format!("iou-wrk-{}", rustix::thread::gettid());
    let names = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let names = names.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok());
    let workers = names.filter(|name| worker.starts_with(name.trim_end())).count();
    assert_eq!(workers, 0);
}

fn receive_is_rearmed_after_buffer_exhaustion(kind: IoApi) {
    let config = EngineConfig { receive_buffers: 4, receive_buffer_bytes: 64, ..config_for(kind) };
    let mut bed = Harness::new(&config);
    let mut pairs: Vec<_> = (0..50).map(|_| bed.connect_pair()).collect();
    let bytes: Vec<u8> = (0..5_000_u32).map(|i| (i % 241) as u8).collect();
    for (stream, _) in &mut pairs {
        stream.write_all(&bytes).unwrap();
    }
    bed.run_until("all in", |_, record| {
        record.logs.values().all(|seen| seen.bytes.len() == bytes.len())
    });
    assert!(bed.recorder.logs.values().all(|seen| seen.bytes == bytes));
    assert!(bed.engine.sends().counters().receive_buffer_misses > 0, "buffers never ran out");
}

/// When many sockets get input at once, a receive may find no free buffer and be retried. The total
/// number of retries must stay linear in the number of sockets.
fn receive_retries_grow_linearly_with_the_number_of_busy_sockets(kind: IoApi) {
    let sockets = 400;
    let config = EngineConfig { receive_buffers: 8, ..config_for(kind) };
    let mut bed = Harness::new(&config);
    let mut pairs: Vec<_> = (0..sockets).map(|_| bed.connect_pair()).collect();
    for round in 1..=3 {
        for (stream, _) in &mut pairs {
            stream.write_all(b"ping").unwrap();
        }
        bed.run_until("all in", |_, record| record.logs.values().all(|seen| seen.chunks == round));
    }
    let misses = bed.engine.sends().counters().receive_buffer_misses;
    assert!((1..=3 * 2 * sockets).contains(&misses), "{misses} receives without a buffer");
}

fn kernel_accepts_the_quick_ack_option(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    bed.recorder.responder = Some(Box::new(|sends, socket, _| sends.quick_ack(socket)));
    let (mut stream, socket) = bed.connect_pair();
    stream.write_all(b"half a request").unwrap();
    bed.run_until("heard", |_, record| record.logs[&socket].chunks == 1);
    bed.run_until("asked", |engine, _| !engine.sends().has_work());
    bed.run_until("answered by the kernel", |_, _| true);
    let counters = *bed.engine.sends().counters();
    assert_eq!((counters.quick_acks, counters.quick_acks_failed), (1, 0));
}

/// A peer without TCP_NODELAY holds back its second small write until the first is acknowledged.
fn quick_ack_avoids_the_nagle_delay(kind: IoApi) {
    let rounds = 40;
    let mut bed = Harness::with_slots(kind, 10);
    bed.recorder.responder = Some(Box::new(|sends, socket, bytes| {
        if bytes.ends_with(b"b") {
            sends.send(socket, b"!")
        } else {
            sends.quick_ack(socket);
            None
        };
    }));
    let (mut stream, socket) = bed.connect_pair();
    stream.set_nodelay(false).unwrap();
    let client = spawn_peer(move || {
        let mut took = Vec::new();
        for _ in 0..rounds {
            let start = now();
            stream.write_all(b"a").unwrap();
            stream.write_all(b"b").unwrap();
            stream.read_exact(&mut [0; 1]).unwrap();
            took.push(now().duration_since(start));
        }
        (took, stream)
    });
    bed.run_until("all answered", |_, record| record.logs[&socket].bytes.len() == 2 * rounds);
    bed.run_until("all sent", |engine, _| engine.sends().unsent_bytes() == 0);
    let (took, _stream) = client.join().unwrap();
    // The kernel acknowledges the first segments immediately. After those, a delayed
    // acknowledgement would add 40 ms to every round.
    let fastest = took[rounds / 2..].iter().min().unwrap();
    assert!(*fastest < Duration::from_millis(20), "{took:?}");
}

/// Each wake-up source has one pending poll request, however often the core sleeps.
fn sleeping_does_not_accumulate_poll_requests(kind: IoApi) {
    let mut bed = Harness::echo_server(kind);
    let (tasks, _writer) = std::os::unix::net::UnixStream::pair().unwrap();
    bed.engine.watch_executor_fd(tasks.into()).unwrap();
    let mut most = 0;
    for _ in 0..100 {
        bed.engine.wait(bed.now_ms(), Some(Duration::from_millis(1)));
        bed.engine.run_turn(bed.now_ms(), &mut bed.recorder);
        most = most.max(bed.engine.as_uring().requests_in_flight());
    }
    let accepts = limits::ACCEPTS_IN_FLIGHT;
    assert!(most <= accepts + 2, "{most} requests under way, {accepts} of them accepts");
}

on_both_engines!(
    large_message_is_echoed_intact,
    writes_of_one_turn_are_coalesced,
    stalled_reader_is_disconnected_at_the_backlog_limit,
    slow_reader_has_a_backlog_and_receives_everything,
    kernel_accepts_the_quick_ack_option,
    quick_ack_avoids_the_nagle_delay,
);

engine_tests!(
    only_on_io_uring,
    IoUring,
    slow_reader_starts_no_kernel_worker,
    receive_is_rearmed_after_buffer_exhaustion,
    receive_retries_grow_linearly_with_the_number_of_busy_sockets,
    sleeping_does_not_accumulate_poll_requests,
);
