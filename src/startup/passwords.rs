//! Starts the authentication threads. They start before the cores and exit after them.

use nacre_auth::known_passwords::KnownPasswordChecker;
use nacre_auth::ldap::DirectoryMonitor;
use nacre_auth::oidc::client::OidcClient;
use nacre_auth::worker::{self, JobSender, PasswordWorker};
use nacre_auth::{AuthPolicy, Authenticator, baselines};
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor;
use nacre_shards::config::table::Tables;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const READY_POLL: Duration = Duration::from_millis(50);

/// Starts the unpinned auth threads. They exit once all [`JobSender`]s and the policy are dropped.
/// `cpus` is the number of CPUs that the process can keep busy.
pub fn start_threads(
    policy: &Arc<AuthPolicy>,
    tables: &Arc<Tables>,
    epoch: Epoch,
    cpus: usize,
) -> io::Result<JobSender> {
    let threads = if policy.is_enabled() { cpus.max(1) } else { 1 };
    let (mut sender, inboxes) = worker::password_queues(threads);
    if let Some(oidc) = &policy.oidc {
        let client = OidcClient::new(oidc.clone(), policy.keys.clone(), epoch);
        let inbox = sender.add_oidc_queue();
        spawn_thread("oidc", move || worker::run_oidc_worker(inbox, client, CHECK_INTERVAL))?;
    }

    for inbox in inboxes {
        let worker = PasswordWorker::new(inbox, policy.directory.clone(), epoch);
        spawn_thread("passwords", move || worker.run())?;
    }

    if let Some(directory) = policy.directory.as_ref().filter(|_| policy.is_enabled()) {
        let directory = Arc::downgrade(directory);
        spawn_thread("ldap-check", move || {
            let mut monitor = DirectoryMonitor::default();
            while let Some(directory) = directory.upgrade() {
                monitor.check_if_due(&directory);
                thread::sleep(CHECK_INTERVAL);
            }
        })?;
    }

    let (policy, tables) = (Arc::downgrade(policy), tables.clone());
    spawn_thread("known-passwords", move || {
        let mut checker = KnownPasswordChecker::default();
        while let Some(policy) = policy.upgrade() {
            checker.check(&tables.identities().load_full(), &policy);
            thread::sleep(CHECK_INTERVAL);
        }
    })?;
    Ok(sender)
}

/// Starts the task that records credentials for token revocation. Only the Raft core has `replica`.
pub fn spawn_baseline_task(authenticator: &Authenticator, replica: Option<&Rc<ReplicaHandle>>) {
    let Some(replica) = replica.filter(|_| authenticator.policy().is_enabled()) else { return };
    let (authenticator, replica) = (authenticator.clone(), replica.clone());
    executor::spawn(async move {
        while !replica.tables.is_ready() {
            executor::sleep(READY_POLL).await;
        }
        let propose = async |command| replica.execute(command).await.map(drop);
        baselines::maintain_baselines(&authenticator, &replica.tables, propose).await;
    })
    .detach();
}

fn spawn_thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
}
