//! Turns that end because their time is used up.

use super::*;

on_both_engines!(short_turns_complete_a_pass_while_input_keeps_arriving);

fn short_turns_complete_a_pass_while_input_keeps_arriving(kind: IoApi) {
    let mut bed = Harness::new(&config_for(kind));
    let mut clients = HashMap::new();
    for (mut stream, socket) in Vec::from_iter((0..100).map(|_| bed.connect_pair())) {
        stream.write_all(b"x").unwrap();
        clients.insert(socket, stream);
    }

    bed.recorder.is_out_of_time = true;

    let deadline = now() + TIMEOUT;
    loop {
        let turn = bed.engine.run_turn(0, &mut bed.recorder);
        assert!(turn.events <= limits::COMPLETION_BATCH, "{turn:?}");
        assert!(now() < deadline, "the pass never ends");
        if turn.has_completed_pass {
            break;
        }

        for (socket, log) in &mut bed.recorder.logs {
            if log.bytes.pop().is_some() {
                (&clients[socket]).write_all(b"x").unwrap();
            }
        }
    }
    assert!(bed.recorder.logs.values().all(|log| log.chunks > 0), "the pass has skipped input");
}
