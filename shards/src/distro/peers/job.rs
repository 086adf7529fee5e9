//! Requests to owner cores that belong together, one after the other.

use super::take_over::Introduction;
use crate::distro::item::Run;
use crate::distro::{Digests, Part, Request};
use crate::key::{Core, Peer};
use std::collections::VecDeque;

#[derive(Debug)]
pub struct Job {
    pub what: JobKind,
    pub steps: VecDeque<(Core, Request)>,
}

/// What the replies are for.
#[derive(Debug)]
pub enum JobKind {
    /// Take the changes of a core, again and again.
    Gather,
    /// Nothing comes of them.
    Tell,
    /// Take in a message of another node, and answer it.
    Take { number: u64, peer: Peer, digests: Option<Digests>, differ: Vec<u16> },
    /// Carry out a call of another node, and answer it.
    Carry { number: u64 },
    /// Tell a node that has started what is held of another one that is gone, then of the rest.
    Introduce { introduction: Introduction, of: (Peer, Run), left_ms: u32 },
    /// Send slots again that differ.
    Repair { feed: u32, slots: Vec<u16> },
    /// Drop what a node has sent that is gone. How many services lose too much at once.
    Forget { peer: Peer, part: Part, halved: u32, kept: u32 },
}
