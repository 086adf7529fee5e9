//! Shares verified passwords among the members, so that a restarted one needs no bcrypt.
//!
//! A member passes on what it verifies, because the Java SDK logs in only at the first server of
//! its list. A lost message costs one comparison later, so nothing is repeated.

use crate::context::Context;
use crate::query::{NodeQuery, gather_large_from_peers, query_node};
use nacre_auth::VerifiedPassword;
use nacre_node::telemetry::members::MemberStatus;
use nacre_runtime::executor::{now, sleep, tick};
use nacre_shards::message::result::CallError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

const SHARE_INTERVAL: Duration = Duration::from_secs(1);

/// A member that starts asks this often, and for this long, until each peer has replied.
const LEARN_INTERVAL: Duration = Duration::from_millis(250);
const LEARN_TIMEOUT: Duration = Duration::from_secs(30);

/// Lists all verified passwords of a node.
#[derive(Serialize, Deserialize)]
pub struct VerifiedPasswordsQuery;

impl NodeQuery for VerifiedPasswordsQuery {
    const NAME: &str = "VerifiedPasswords";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = Vec<VerifiedPassword>;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        Ok(cx.authenticator.verified_passwords(0))
    }
}

/// Passes on passwords that the sender has just verified.
#[derive(Serialize, Deserialize)]
pub struct LearnPasswordsQuery(Vec<VerifiedPassword>);

impl NodeQuery for LearnPasswordsQuery {
    const NAME: &str = "LearnPasswords";
    type State = Context;
    type Reply = ();

    async fn run_locally(&self, cx: &Context) -> Result<(), CallError> {
        cx.authenticator.learn_passwords(&self.0);
        Ok(())
    }
}

/// Fetches the passwords of each peer once.
pub async fn learn_from_peers(cx: Context) {
    let (deadline, mut heard) = (now() + LEARN_TIMEOUT, BTreeSet::new());
    while now() < deadline {
        let members = cx.members.snapshot();
        for member in members.iter().filter(|it| it.status == MemberStatus::Up) {
            if !heard.contains(&member.address)
                && let Some(passwords) = query_node(&cx, member, &VerifiedPasswordsQuery).await
            {
                cx.authenticator.learn_passwords(&passwords);
                heard.insert(member.address.clone());
            }
        }
        if heard.len() + 1 == members.len() && !heard.is_empty() {
            return;
        }
        sleep(LEARN_INTERVAL).await;
    }
}

/// Sends the peers each password that this node verifies.
pub async fn share_with_peers(cx: Context) {
    let mut shared = 0;
    loop {
        tick(SHARE_INTERVAL).await;
        let count = cx.authenticator.verified_password_count();
        if count > shared {
            let query = LearnPasswordsQuery(cx.authenticator.verified_passwords(shared + 1));
            shared = count;
            let _ = gather_large_from_peers(&cx, query).await;
        }
    }
}
