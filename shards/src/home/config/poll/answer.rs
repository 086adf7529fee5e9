//! Compares long polls with the tables, and answers them.

use crate::config::gray::Labels;
use crate::config::table::Tables;
use crate::home::HomeState;
use crate::home::config::poll::Polls;
use crate::home::turn::{Phase, Turn};
use crate::limits::{POLLS_PER_TURN_MAX, VISITS_PER_TURN_MAX};
use crate::message::answer::{Answer, Refused};
use crate::message::config::{Changed, Poll, PollItem};
use crate::time::expand_deadline;
use crate::validate;
use crate::validate::read::serving;
use crate::wheel::{Tick, Timer, Wheel};

impl HomeState {
    /// Answers a poll at once if a config differs, else holds it.
    pub(crate) fn poll(
        &mut self,
        ticket: u32,
        poll: Poll,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        serving(&self.config_tables)?;
        let tag = validate::config::listen_tag(poll.tag.as_deref());
        let tag = tag.map_err(|refusal| Refused::invalid(refusal.message))?;
        self.counters.configs.polls += 1;
        let labels = Labels::new(&poll.client_ip, tag);
        let differs = |want: &&PollItem| {
            let name = want.key.name();
            let slot = self.config_tables.slot(name.slot());
            let seen = slot.get(name).and_then(|entry| entry.seen_by(labels));
            !seen.map_or(want.md5.is_empty(), |seen| seen.md5.is(&want.md5))
        };
        let changed =
            |want: &PollItem| Changed { key: want.key.clone(), with_tenant: want.with_tenant };
        let changed: Vec<Changed> = poll.wants.iter().filter(differs).map(changed).collect();
        let hold_ms = poll.hold_ms.filter(|_| changed.is_empty() && self.phase == Phase::Serving);
        let Some(hold_ms) = hold_ms else {
            turn.answer(ticket, Answer::Changed(changed));
            return Ok(());
        };
        if !self.polls.has_room(poll.wants.len()) {
            self.counters.configs.polls_refused += 1;
            return Err(Refused::busy("Too many concurrent long polls, please try again later."));
        }
        self.config_tables.budget().admit_watches(poll.wants.len(), poll.wants.len())?;
        let deadline = turn.lived_ms + u64::from(hold_ms);
        let poll = self.polls.keep(ticket, poll, deadline);
        self.polls.arm(poll, deadline, &mut self.wheel);
        Ok(())
    }
}

impl Polls {
    fn arm(&mut self, poll: u32, deadline: u64, wheel: &mut Wheel) {
        self.held[poll].timer = wheel.insert(deadline, Timer::Poll(poll));
    }

    /// A timer entry of a held poll expired.
    pub(crate) fn due(&mut self, poll: u32, tick: Tick, wheel: &mut Wheel, turn: &mut Turn<'_>) {
        let Some(held) = self.held.get(poll).filter(|held| held.timer == tick) else {
            return;
        };
        let deadline = expand_deadline(held.deadline, turn.lived_ms);
        if deadline > turn.lived_ms {
            return self.arm(poll, deadline, wheel);
        }
        self.answer(poll, Vec::new(), turn);
    }

    /// Answers polls whose configs changed, at most [`POLLS_PER_TURN_MAX`].
    pub(crate) fn answer_changed(&mut self, tables: &Tables, turn: &mut Turn<'_>) {
        let (mut left, mut visits) = (POLLS_PER_TURN_MAX, VISITS_PER_TURN_MAX);
        while left > 0
            && visits > 0
            && let Some(config) = self.fanning.pop_front()
        {
            let Some(awaited) = self.configs.get(config) else { continue };
            let entry = tables.get(awaited.key.name());
            let mut over = false;
            while left > 0 && visits > 0 && !over {
                let Some(wait) = self.next_of(config) else {
                    over = true;
                    continue;
                };
                visits -= 1;
                if let Some(changed) = self.change_for(wait, entry.as_ref()) {
                    left -= 1;
                    let poll = self.waits[wait].poll;
                    self.answer(poll, vec![changed], turn);
                }
            }
            if !over {
                self.fanning.push_back(config);
            }
        }
    }

    /// The node stops: answers all polls without changes, so that clients poll another server.
    pub(crate) fn answer_all(&mut self, turn: &mut Turn<'_>) {
        let all: Vec<u32> = self.held.iter().map(|(poll, _)| poll).collect();
        for poll in all {
            self.answer(poll, Vec::new(), turn);
        }
    }

    fn answer(&mut self, poll: u32, changed: Vec<Changed>, turn: &mut Turn<'_>) {
        if let Some(ticket) = self.end(poll) {
            turn.answer(ticket, Answer::Changed(changed));
        }
    }
}
