//! A mutating fuzzer with a time budget.
//!
//! `NACRE_FUZZ_SECONDS` (default 2) is the time for each target. A failure is shrunk, and prints
//! the `NACRE_FUZZ_SEED` that reproduces it immediately.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// One mutation of a message; positions are taken modulo its length.
#[derive(Debug, Clone)]
enum Mutation {
    SetByte(usize, u8),
    Remove(usize, usize),
    Repeat(usize, usize),
    Truncate(usize),
    Insert(usize, usize),
    /// Replaces one bracket, comma or colon by another.
    SetDelimiter(usize, usize),
    /// Replaces everything from a position on by the end of another message.
    Splice(usize, usize, usize),
}

fn mutation_strategy() -> impl Strategy<Value = Mutation> {
    use Mutation::*;
    let at = any::<usize>;
    prop_oneof![
        3 => (at(), any::<u8>()).prop_map(|(position, byte)| SetByte(position, byte)),
        2 => (at(), 1..20usize).prop_map(|(position, length)| Remove(position, length)),
        2 => (at(), 1..200usize).prop_map(|(position, length)| Repeat(position, length)),
        1 => at().prop_map(Truncate),
        4 => (at(), at()).prop_map(|(position, token)| Insert(position, token)),
        3 => (at(), at()).prop_map(|(position, mark)| SetDelimiter(position, mark)),
        1 => (at(), at(), at()).prop_map(|(position, other, from)| Splice(position, other, from)),
    ]
}

fn apply_mutation(bytes: &mut Vec<u8>, change: &Mutation, corpus: &[Vec<u8>], tokens: &[&str]) {
    let length = bytes.len();
    let wrap = |position: usize| position % (length + 1);
    match *change {
        Mutation::SetByte(position, byte) if length > 0 => bytes[position % length] = byte,
        Mutation::SetByte(..) => {}
        Mutation::Remove(position, count) => {
            let position = wrap(position);
            bytes.drain(position..length.min(position + count));
        }
        Mutation::Repeat(position, count) => {
            let position = wrap(position);
            bytes.extend_from_within(position..length.min(position + count));
        }
        Mutation::Truncate(position) => bytes.truncate(wrap(position)),
        Mutation::Insert(position, token) => {
            let token = tokens[token % tokens.len()].bytes();
            let position = wrap(position);
            bytes.splice(position..position, token);
        }
        Mutation::SetDelimiter(position, mark) => {
            const DELIMITERS: &[u8] = b"{}[],:";
            let marks: Vec<_> = (0..length).filter(|at| DELIMITERS.contains(&bytes[*at])).collect();
            if !marks.is_empty() {
                bytes[marks[position % marks.len()]] = DELIMITERS[mark % DELIMITERS.len()];
            }
        }
        Mutation::Splice(position, other, from) => {
            let other = &corpus[other % corpus.len()];
            bytes.truncate(wrap(position));
            bytes.extend_from_slice(&other[from % (other.len() + 1)..]);
        }
    }
}

pub fn fuzz(corpus: Vec<Vec<u8>>, tokens: &[&str], target: fn(&[u8])) {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect(name));
    let replay = number("NACRE_FUZZ_SEED");
    let budget = Duration::from_secs(number("NACRE_FUZZ_SECONDS").unwrap_or(2));
    #[expect(clippy::disallowed_methods, reason = "the budget of a test is real time")]
    let now = std::time::Instant::now;
    let start = now();
    let strategy = (any::<prop::sample::Index>(), prop::collection::vec(mutation_strategy(), 0..8));
    let mut rounds = 0;
    while rounds == 0 || replay.is_none() && start.elapsed() < budget {
        let seed = replay.unwrap_or_else(|| RandomState::new().hash_one(rounds));
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
        let config = Config { cases: 200, failure_persistence: None, ..Config::default() };
        let outcome = TestRunner::new_with_rng(config, rng).run(&strategy, |(index, changes)| {
            let mut message = corpus[index.index(corpus.len())].clone();
            for change in &changes {
                apply_mutation(&mut message, change, &corpus, tokens);
            }
            target(&message);
            Ok(())
        });
        if let Err(error) = outcome {
            panic!("run again with NACRE_FUZZ_SEED={seed}\n{error}");
        }
        rounds += 1;
    }
    println!("{} messages", rounds * 200);
}
