use super::*;
use crate::limits::{PASSWORD_DELAY_MS, PASSWORD_WAIT_MS_MAX, USER_FAILURES};
use crate::logins::Screening;
use nacre_runtime::clock::Epoch;

/// One password thread, and a client that does not screen or coalesce its jobs, like many cores.
struct Pool {
    client: WorkerClient,
    worker: PasswordWorker,
    logins: Arc<Logins>,
    /// The hash of the password `right`, which every user has.
    hash: Box<str>,
}

impl Pool {
    fn new() -> Self {
        let (sender, mut queues) = password_queues(1);
        let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
        Self {
            logins: sender.logins.clone(),
            client: WorkerClient::new(sender, core_waker),
            worker: PasswordWorker::new(queues.remove(0), None, Epoch::now()),
            hash: bcrypt::hash("right", 4).unwrap().into(),
        }
    }

    fn attempt(&self, user: &str, password: &str, host: u8) -> Attempt {
        self.logins.attempt((user, password), Fingerprint(1), address(host))
    }

    fn check(&self, user: &str, password: &str, host: u8) -> AuthJob {
        AuthJob::Check(PasswordCheck {
            user: user.into(),
            password: Password(password.to_owned()),
            hash: Some(self.hash.clone()),
            attempt: self.attempt(user, password, host),
        })
    }

    fn submit(&mut self, user: &str, password: &str, host: u8) -> Option<u64> {
        self.client.submit(self.check(user, password, host), 0)
    }

    /// Runs all jobs, and returns the number of bcrypt runs.
    fn run(&mut self) -> usize {
        std::iter::from_fn(|| self.worker.run_next_job(0).then_some(())).count()
    }

    fn results(&mut self) -> Vec<(u64, JobResult)> {
        let mut results: Vec<_> = std::iter::from_fn(|| self.client.try_recv_result()).collect();
        results.sort_by_key(|(ticket, _)| *ticket);
        results
    }
}

fn address(host: u8) -> IpAddr {
    IpAddr::from([127, 0, 0, host])
}

const VERIFIED: JobResult = JobResult::Verified(Verifier::Local);

#[test]
fn job_results_carry_the_ticket_of_their_job() {
    let mut pool = Pool::new();
    let expected = [
        (pool.submit("u", "right", 1).unwrap(), VERIFIED),
        (pool.submit("u", "wrong", 1).unwrap(), JobResult::PasswordWrong),
        (
            pool.client.submit(AuthJob::Hash(Password(" ".into())), 0).unwrap(),
            JobResult::Hashed(None),
        ),
    ];
    assert!(pool.client.has_no_unread_results());

    assert_eq!(pool.run(), 3, "a wrong password takes as long as an unknown user");

    assert!(!pool.client.has_no_unread_results());
    assert_eq!(pool.results(), expected);
}

#[test]
fn identical_jobs_run_bcrypt_once() {
    let mut pool = Pool::new();
    for host in 0..100 {
        for (user, password) in [("a", "right"), ("b", "right"), ("a", "outdated")] {
            pool.submit(user, password, host).unwrap();
        }
    }

    assert_eq!(pool.run(), 3);

    let results: Vec<_> = pool.results().into_iter().map(|(_, result)| result).collect();
    assert_eq!(results, vec![[VERIFIED, VERIFIED, JobResult::PasswordWrong]; 100].concat());
}

#[test]
fn flood_from_one_address_neither_delays_nor_displaces_another() {
    let mut pool = Pool::new();
    for number in 0..PASSWORD_JOBS_MAX {
        assert!(pool.submit(&format!("u{number}"), "guess", 1).is_some());
    }
    assert_eq!(pool.submit("one more", "guess", 1), None, "the inbox is full");
    pool.worker.run_next_job(0);
    pool.results();

    let last_guess = pool.submit("one more", "guess", 1).unwrap();
    let login = pool.submit("app", "right", 2).unwrap();
    pool.worker.run_next_job(0);
    pool.worker.run_next_job(0);

    let results = pool.results();
    assert_eq!(results[1..], [(last_guess, JobResult::Busy), (login, VERIFIED)]);
}

#[test]
fn queued_guesses_are_counted_before_the_cache_accepts_one_of_them() {
    let mut pool = Pool::new();
    let login = pool.submit("u", "right", 1).unwrap();
    for number in 0..100 {
        pool.submit("u", &number.to_string(), 2).unwrap();
    }
    let lucky_guess = pool.submit("u", "right", 2).unwrap();

    assert_eq!(pool.run(), 1 + USER_FAILURES as usize);

    let results = pool.results();
    assert_eq!(results[0], (login, VERIFIED));
    assert_eq!(results[101], (lucky_guess, JobResult::Throttled));
    assert!(!pool.logins.confirm(&pool.attempt("u", "right", 2), 0), "if it joined the login");
}

#[test]
fn cache_mismatches_are_counted_without_waiting_for_a_worker() {
    let mut pool = Pool::new();
    pool.submit("u", "right", 1).unwrap();
    pool.run();
    let screen =
        |password: &str, host| pool.logins.screen(&mut pool.attempt("u", password, host), 0);

    let allowed = (0..100).filter(|number| screen(&number.to_string(), 2) == Screening::Undecided);

    assert_eq!(allowed.count(), USER_FAILURES as usize);
    assert_eq!(screen("right", 2), Screening::Throttled);
    assert_eq!(screen("right", 3), Screening::Verified(Verifier::Local));
}

#[test]
fn job_that_has_waited_too_long_is_rejected() {
    let mut pool = Pool::new();
    let ticket = pool.submit("u", "right", 1).unwrap();

    assert!(!pool.worker.run_next_job(PASSWORD_WAIT_MS_MAX));

    assert_eq!(pool.results(), [(ticket, JobResult::Busy)]);
}

#[test]
fn only_waiting_behind_other_jobs_explains_a_missing_token() {
    let mut pool = Pool::new();
    for (users, is_delayed) in [(&["a"][..], false), (&["b", "c"], true)] {
        for user in users {
            pool.submit(user, "right", 1).unwrap();
        }

        pool.worker.run_next_job(PASSWORD_DELAY_MS);

        assert_eq!(pool.logins.may_lack_token(address(9), PASSWORD_DELAY_MS), is_delayed);
    }
}
