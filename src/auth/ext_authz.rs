//! External authorization by a policy service that speaks Envoy's `ext_authz` protocol, such as
//! Open Policy Agent. It checks reads and writes in the configured namespaces.
//!
//! It is queried after the user's own permissions have allowed a request, so it can only restrict
//! access.

pub mod address;
mod answers;
mod client;
pub mod question;

pub use address::Address;
pub use question::{Asker, Question, Via};

use super::limits::{POLICY_QUESTIONS_AT_ONCE, POLICY_QUESTIONS_MAX};
use answers::Answers;
use client::Client;
use nacre_proto::services::Message;
use nacre_runtime::executor::{now, spawn};
use nacre_shards::auth::{Action, Denial, Resource};
use nacre_shards::key::PUBLIC;
use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The settings of external authorization.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    pub address: Address,
    /// The namespaces that the service controls.
    pub namespaces: Vec<String>,
    /// The timeout of a check.
    pub timeout: Duration,
    /// Whether requests are allowed when the service does not respond.
    pub allows_without_answer: bool,
    /// How long a decision is cached. Zero disables the cache.
    pub remembered: Duration,
}

impl Rules {
    /// The index of a namespace in the list, if the service controls it. Surrounding spaces are
    /// ignored, as they are when requests are executed.
    fn position(&self, namespace: &str) -> Option<usize> {
        let namespace = match namespace.trim() {
            "" => PUBLIC,
            namespace => namespace,
        };
        self.namespaces.iter().position(|known| known == namespace)
    }

    /// Whether the service controls this resource.
    pub fn concern(&self, resource: &Resource<'_>) -> bool {
        match resource {
            Resource::Item { namespace, .. } => self.position(namespace).is_some(),
            Resource::Named(_) => false,
        }
    }
}

/// Check results since the start of a core.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    pub allowed: u64,
    pub refused: u64,
    /// Decisions served from the cache.
    pub remembered: u64,
    /// The service timed out or was unreachable.
    pub silent: u64,
    /// Not sent: too many checks were in flight.
    pub busy: u64,
}

/// One core's client of the policy service. Cheap to clone.
#[derive(Clone)]
pub struct ExtAuthz(Rc<Inner>);

struct Inner {
    rules: Arc<Rules>,
    client: Client,
    answers: RefCell<Answers>,
    under_way: Cell<usize>,
    counts: Cell<Counts>,
}

/// Capacity for some in-flight checks, released on drop.
struct Room<'a>(&'a Cell<usize>, usize);

impl Drop for Room<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - self.1);
    }
}

impl ExtAuthz {
    /// Connects lazily, at the first check.
    pub fn new(rules: Arc<Rules>) -> Self {
        Self(Rc::new(Inner {
            client: Client::new(rules.address.clone()),
            rules,
            answers: RefCell::default(),
            under_way: Cell::default(),
            counts: Cell::default(),
        }))
    }

    pub fn rules(&self) -> &Arc<Rules> {
        &self.0.rules
    }

    pub fn counts(&self) -> Counts {
        self.0.counts.get()
    }

    fn count(&self, change: impl FnOnce(&mut Counts)) {
        let mut counts = self.0.counts.get();
        change(&mut counts);
        self.0.counts.set(counts);
    }

    /// Runs one check.
    ///
    /// # Errors
    /// The request is denied.
    pub async fn ask(&self, question: &Question, from: IpAddr, via: Via) -> Result<(), Denial> {
        let _room = self.room(1)?;
        self.answer(question, from, via).await
    }

    /// Runs the checks of one request concurrently, and returns a decision for each. `None` needs
    /// no check and is allowed.
    ///
    /// # Errors
    /// All are denied, or one got no response. A client that retries then gets all decisions, the
    /// others from the cache.
    pub async fn ask_all(
        &self,
        questions: &[Option<Question>],
        from: IpAddr,
        via: Via,
    ) -> Result<Box<[bool]>, Denial> {
        let mut allowed = Vec::with_capacity(questions.len());
        for some in questions.chunks(POLICY_QUESTIONS_AT_ONCE) {
            let _room = self.room(some.len())?;
            let ask = |question: Option<Question>| {
                let service = self.clone();
                spawn(async move {
                    match question {
                        Some(question) => service.answer(&question, from, via).await,
                        None => Ok(()),
                    }
                })
            };
            let tasks: Vec<_> = some.iter().cloned().map(ask).collect();
            for task in tasks {
                allowed.push(match task.await {
                    Ok(()) => true,
                    Err(Denial::Policy) => false,
                    Err(denial) => return Err(denial),
                });
            }
        }
        if allowed.contains(&true) { Ok(allowed.into()) } else { Err(Denial::Policy) }
    }

    fn room(&self, questions: usize) -> Result<Room<'_>, Denial> {
        let under_way = &self.0.under_way;
        if under_way.get() + questions > POLICY_QUESTIONS_MAX {
            self.count(|counts| counts.busy += 1);
            return Err(Denial::PolicyBusy);
        }
        under_way.set(under_way.get() + questions);
        Ok(Room(under_way, questions))
    }

    async fn answer(&self, question: &Question, from: IpAddr, via: Via) -> Result<(), Denial> {
        let Inner { rules, client, answers, .. } = &*self.0;
        let message = question.message(from, via).encode_to_vec();
        let known = answers.borrow().get(&message, now());
        let allows = match known {
            Some(allows) => {
                self.count(|counts| counts.remembered += 1);
                allows
            }
            None => {
                let Some(allows) = client.check(message.clone(), rules.timeout).await else {
                    self.count(|counts| counts.silent += 1);
                    let counts_as = rules.allows_without_answer;
                    return if counts_as { Ok(()) } else { Err(Denial::NoPolicy) };
                };
                self.count(|counts| match allows {
                    true => counts.allowed += 1,
                    false => counts.refused += 1,
                });
                if let Some(until) = now().checked_add(rules.remembered) {
                    answers.borrow_mut().add(&message, allows, until);
                }
                allows
            }
        };
        if allows { Ok(()) } else { Err(Denial::Policy) }
    }
}

/// What the policy service allows one caller in whole namespaces, for requests that read or write
/// many resources.
#[derive(Debug, Clone, Default)]
pub struct Reach {
    /// `None`: there is no such service.
    rules: Option<Arc<Rules>>,
    /// Read and write, in the order of the configured namespaces. Empty if the service was not
    /// queried.
    allowed: Box<[[bool; 2]]>,
}

impl Reach {
    /// The state before the service is queried: denies everything in its namespaces.
    pub fn unknown(service: Option<&ExtAuthz>) -> Self {
        Self { rules: service.map(|service| service.0.rules.clone()), allowed: Box::default() }
    }

    /// Queries the service for each namespace.
    ///
    /// # Errors
    /// Too many checks are in flight.
    pub async fn of(
        service: &ExtAuthz,
        who: &Rc<Asker>,
        (from, via): (IpAddr, Via),
        actions: &[Action],
    ) -> Result<Self, Denial> {
        let rules = service.0.rules.clone();
        let mut allowed = vec![[false; 2]; rules.namespaces.len()];
        for action in actions {
            let whole = |namespace: &String| Some(Question::whole(who, *action, namespace));
            let questions: Vec<_> = rules.namespaces.iter().map(whole).collect();
            let said = match service.ask_all(&questions, from, via).await {
                Err(Denial::PolicyBusy) => return Err(Denial::PolicyBusy),
                said => said.unwrap_or_default(),
            };
            for (allowed, said) in allowed.iter_mut().zip(said) {
                allowed[place_of(*action)] = said;
            }
        }
        Ok(Self { rules: Some(rules), allowed: allowed.into() })
    }

    /// Whether the service allows this, or does not control it.
    pub fn allows(&self, action: Action, resource: &Resource<'_>) -> bool {
        match resource {
            Resource::Item { namespace, .. } => self.allows_in(action, namespace),
            Resource::Named(_) => true,
        }
    }

    /// Whether the service allows reading in a namespace, or does not control it.
    pub fn reads_in(&self, namespace: &str) -> bool {
        self.allows_in(Action::Read, namespace)
    }

    fn allows_in(&self, action: Action, namespace: &str) -> bool {
        let position = self.rules.as_ref().and_then(|rules| rules.position(namespace));
        let allowed = |at: usize| Some(self.allowed.get(at)?[place_of(action)]);
        position.is_none_or(|at| allowed(at).unwrap_or(false))
    }
}

const fn place_of(action: Action) -> usize {
    match action {
        Action::Read => 0,
        Action::Write => 1,
    }
}

#[cfg(test)]
mod tests;
