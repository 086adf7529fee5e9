use super::*;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::engine::event_fd;
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::{Variant, VariantParams};
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::stored::StoredRow;
use nacre_shards::key::{ConfigKey, ConfigName};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

const NAME: ConfigName<'_> = ConfigName { data_id: "a", group: "g", namespace: "public" };
const TIMEOUT: Duration = Duration::from_secs(10);

struct MockDatabase {
    database: Rc<Database>,
    tables: Arc<Tables>,
    inbox: Receiver<Job>,
    sender: SyncSender<Report>,
    core_waker: Arc<CoreWaker>,
}

impl MockDatabase {
    fn new(jobs_max: usize) -> Self {
        let core_waker = Arc::new(CoreWaker::new(event_fd().unwrap()));
        let (jobs, inbox) = sync_channel(jobs_max);
        let (sender, reports) = sync_channel(16);
        let tables = Arc::<Tables>::default();
        let channels = DatabaseChannels { jobs, reports, core_waker: core_waker.clone() };
        let database = Database::new(channels, tables.clone(), |_| {}).unwrap();
        Self { database, tables, inbox, sender, core_waker }
    }

    fn send_reports(&self, reports: Vec<Report>) {
        reports.into_iter().for_each(|report| self.sender.send(report).unwrap());
        self.core_waker.wake_if_asleep();
    }

    async fn make_ready(&self) {
        self.send_reports(vec![Report::Health(Health::Writable("h".to_owned())), Report::Loaded]);
        assert_eq!(self.database.wait_until_loaded(TIMEOUT).await, Ok(true));
    }
}

fn sample_row() -> StoredRow {
    let (md5, details) = (Md5::digest("one"), Details::default());
    let draft =
        VariantParams { content: "one", md5, id: 1, created_ms: 1, modified_ms: 1, details };
    let formal = Some(Variant::new(&draft, None));
    StoredRow::Config { key: ConfigKey::new(NAME).unwrap(), formal, grays: [].into() }
}

#[test]
fn rows_are_visible_before_the_writer_gets_its_reply() {
    executor::run(async {
        let mock = MockDatabase::new(4);
        mock.make_ready().await;
        let (done, replied) = nacre_storage::raft::runtime::oneshot_channel();
        let tables = mock.tables.clone();
        mock.database.execute_command(Bytes::from_static(b"x"), move |outcome| {
            let _ = done.try_send((outcome, tables.get(NAME).is_some()));
        });
        let Ok(Job::Change { ticket, .. }) = mock.inbox.try_recv() else { panic!("a job") };
        let outcome = Ok(CommandReply::Done { revision: 1 });
        mock.send_reports(vec![
            Report::Rows(vec![sample_row()]),
            Report::Changed { ticket, outcome },
        ]);
        assert_eq!(replied.await, Ok((Ok(CommandReply::Done { revision: 1 }), true)));
    })
    .unwrap();
}

#[test]
fn queue_overflow_is_rejected_immediately_and_counted() {
    executor::run(async {
        let mock = MockDatabase::new(2);
        let outcomes = Rc::new(RefCell::new(Vec::new()));
        let change = |bytes: usize| {
            let outcomes = outcomes.clone();
            let note = move |outcome: Result<CommandReply, CommitError>| {
                outcomes.borrow_mut().push(outcome.unwrap_err());
            };
            mock.database.execute_command(vec![0; bytes].into(), note);
        };
        change(1);
        mock.make_ready().await;
        change(JOB_BYTES_MAX + 1);
        (0..3).for_each(|_| change(1));
        let seen = [CommitError::Starting, CommitError::Full, CommitError::Full];
        assert_eq!(*outcomes.borrow(), seen, "two commands are queued");
        assert_eq!(mock.database.counters.rejected_full.get(), 2);
    })
    .unwrap();
}

#[test]
fn initial_load_wait_ends_on_timeout_error_or_stop() {
    executor::run(async {
        let mock = MockDatabase::new(1);
        let reason = || "no such table".to_owned();
        mock.send_reports(vec![Report::Health(Health::Unavailable(reason()))]);
        let late = mock
            .database
            .wait_until_loaded(Duration::from_millis(1))
            .await
            .unwrap_err()
            .to_string();
        assert!(late.contains("within 0 s"), "{late}");
        mock.send_reports(vec![Report::Health(Health::Unusable(reason()))]);
        let unusable = mock.database.wait_until_loaded(TIMEOUT).await.unwrap_err().to_string();
        assert!(unusable.contains("is unusable: no such table"), "{unusable}");
        let stopped = MockDatabase::new(1);
        stopped.database.stop();
        assert_eq!(stopped.database.wait_until_loaded(TIMEOUT).await, Ok(false));
    })
    .unwrap();
}
