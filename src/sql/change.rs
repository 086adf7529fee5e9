//! Executes commands as SQL transactions: reads and locks the rows that a command depends on,
//! evaluates it with the rules of `shards`, and writes the changes.

mod accounts;
mod batch;
mod configs;
mod legacy_grays;

use super::entry::ConfigRows;
use super::limits::{ATTEMPTS_MAX, SWEPT_ROWS};
use super::rows::TenantMapping;
use super::session::{Row, Session, SqlError, Statement};
use super::statements as sql;
pub use accounts::read as read_accounts;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::capacity::Capacity;
use nacre_shards::durable::command::{CapacityDraft, CapacityLimits, Command, Scope};
use nacre_shards::durable::namespace::Namespace;
use nacre_shards::durable::stored::{DryRun, QuotaUsage, ScratchState, StoredRow};

pub struct TransactionResult {
    pub reply: CommandReply,
    /// The changed rows of namespaces, quotas, users and roles.
    pub rows: Vec<StoredRow>,
    /// The current rows of the configs that the command names, even if it was rejected.
    pub entries: Vec<ConfigRows>,
    pub history: Vec<u64>,
}

impl TransactionResult {
    fn new(reply: CommandReply, rows: Vec<StoredRow>) -> Self {
        Self { reply, rows, entries: Vec::new(), history: Vec::new() }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum WriteError {
    NotWritten(SqlError),
    /// The connection was lost during the commit, so the outcome is unknown.
    Unknown(String),
}

impl From<SqlError> for WriteError {
    fn from(failure: SqlError) -> Self {
        WriteError::NotWritten(failure)
    }
}

/// Executes a command in one transaction, retrying if it conflicts with another transaction.
pub fn run_in_transaction(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    tenants: TenantMapping,
    command: &Command<'_>,
) -> Result<TransactionResult, WriteError> {
    retry_transaction(session, |session| execute_command(session, scratch, tenants, command))
}

fn retry_transaction<T>(
    session: &mut dyn Session,
    mut body: impl FnMut(&mut dyn Session) -> Result<T, SqlError>,
) -> Result<T, WriteError> {
    let mut tries = 1;
    loop {
        session.begin()?;
        match body(session) {
            Ok(result) => {
                let committed = session.commit();
                return committed
                    .map(|()| result)
                    .map_err(|failure| WriteError::Unknown(failure.to_string()));
            }
            Err(SqlError::ConnectionLost(reason)) => {
                return Err(SqlError::ConnectionLost(reason).into());
            }
            Err(failure) => {
                session.roll_back()?;
                if !matches!(failure, SqlError::Conflict(_)) || tries >= ATTEMPTS_MAX {
                    return Err(failure.into());
                }
                tries += 1;
            }
        }
    }
}

fn execute_command(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    tenants: TenantMapping,
    command: &Command<'_>,
) -> Result<TransactionResult, SqlError> {
    match command {
        Command::Publish(_) | Command::Remove(_) => {
            configs::execute_config_command(session, scratch, tenants, command)
        }
        Command::Batch(batch) => batch::execute_batch(session, scratch, tenants, batch),
        Command::CreateNamespace(draft) | Command::UpdateNamespace(draft) => {
            change_namespace(session, scratch, command, draft.id)
        }
        Command::DeleteNamespace { id } => change_namespace(session, scratch, command, id),
        Command::SetCapacity(draft) => set_capacity(session, scratch, command, draft),
        Command::Identity(change) => accounts::change_accounts(session, scratch, tenants, *change),
        _ => Err(SqlError::Rejected("this data is not stored in the database".to_owned())),
    }
}

/// Evaluates a command against the given rows, with the same code as the Raft state machine.
fn evaluate(
    scratch: &mut ScratchState,
    command: &Command<'_>,
    rows: Vec<StoredRow>,
    usage: QuotaUsage,
) -> Result<DryRun, SqlError> {
    scratch.evaluate(command, rows, usage).map_err(|error| SqlError::Rejected(error.to_string()))
}

pub fn read_namespaces(session: &mut dyn Session) -> Result<Vec<StoredRow>, SqlError> {
    let read = |mut row: Row| StoredRow::Namespace {
        id: row.next_text().into(),
        namespace: Some(Namespace {
            name: row.next_text().into(),
            description: row.next_text().into(),
            created_ms: row.next_number(),
            modified_ms: row.next_number(),
        }),
    };
    Ok(session.read(sql::NAMESPACES, &[])?.into_iter().map(read).collect())
}

fn change_namespace(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    command: &Command<'_>,
    id: &str,
) -> Result<TransactionResult, SqlError> {
    session.read(sql::NAMESPACE_LOCKED, &[id.into()])?;
    let existing = read_namespaces(session)?;
    let is_target =
        |row: &StoredRow| matches!(row, StoredRow::Namespace { id: other, .. } if **other == *id);
    let existed = existing.iter().any(is_target);
    let evaluation = evaluate(scratch, command, existing, QuotaUsage::default())?;
    for row in &evaluation.rows {
        let StoredRow::Namespace { id, namespace } = row else { continue };
        let Some(Namespace { name, description, created_ms, modified_ms }) = namespace else {
            session.write_if_unchanged(sql::DROP_NAMESPACE, &[(&**id).into()])?;
            continue;
        };
        let [id, name, description] = [&**id, &**name, &**description].map(Into::into);
        let (created, modified) = ((*created_ms).into(), (*modified_ms).into());
        if existed {
            session.write_if_unchanged(sql::SET_NAMESPACE, &[name, description, modified, id])?;
        } else {
            session.write(sql::ADD_NAMESPACE, &[id, name, description, created, modified])?;
        }
    }
    Ok(TransactionResult::new(evaluation.reply, evaluation.rows))
}

pub fn read_capacities(
    session: &mut dyn Session,
    tenants: TenantMapping,
) -> Result<Vec<StoredRow>, SqlError> {
    let mut all = Vec::new();
    let tables =
        [(Scope::Namespace, sql::TENANT_CAPACITIES), (Scope::Group, sql::GROUP_CAPACITIES)];
    for (scope, statement) in tables {
        for mut row in session.read(statement, &[])? {
            let id = row.next_text();
            let mut size = || u32::try_from(row.next_number()).unwrap_or(u32::MAX);
            let sizes = CapacityLimits {
                quota: size(),
                content_bytes: size(),
                aggregate_count: size(),
                aggregate_bytes: size(),
            };
            let capacity = Capacity {
                limits: sizes,
                created_ms: row.next_number(),
                modified_ms: row.next_number(),
            };
            let id = match scope {
                Scope::Namespace => tenants.namespace(&id),
                Scope::Group => Some(&*id),
            };
            let Some(id) = id else { continue };
            all.push(StoredRow::Capacity { scope, id: id.into(), capacity: Some(capacity) });
        }
    }
    Ok(all)
}

fn set_capacity(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    command: &Command<'_>,
    draft: &CapacityDraft<'_>,
) -> Result<TransactionResult, SqlError> {
    // Keep tenant names apart: Nacos stores the default namespace's quota under the one requested.
    let existing = read_capacities(session, TenantMapping { both: false })?;
    let is_target = |row: &StoredRow| {
        matches!(row, StoredRow::Capacity { scope, id, .. }
            if (*scope, &**id) == (draft.scope, draft.id))
    };
    let existing: Vec<_> = existing.into_iter().filter(is_target).collect();
    let statements: [Statement; 2] = match draft.scope {
        Scope::Namespace => [sql::ADD_TENANT_CAPACITY, sql::SET_TENANT_CAPACITY],
        Scope::Group => [sql::ADD_GROUP_CAPACITY, sql::SET_GROUP_CAPACITY],
    };
    let statement = statements[usize::from(!existing.is_empty())];
    let evaluation = evaluate(scratch, command, existing, QuotaUsage::default())?;
    let CapacityLimits { quota, content_bytes, aggregate_count, aggregate_bytes } = draft.sizes;
    let sizes = [quota, content_bytes, aggregate_count, aggregate_bytes];
    let mut values: Vec<_> = sizes.map(|size| u64::from(size).into()).into();
    values.push(draft.id.into());
    if !evaluation.rows.is_empty() {
        session.write_if_unchanged(statement, &values)?;
    }
    Ok(TransactionResult::new(evaluation.reply, evaluation.rows))
}

/// Deletes up to `SWEPT_ROWS` history rows older than `before_ms`. True if there may be more.
pub fn purge_history(session: &mut dyn Session, before_ms: u64) -> Result<bool, SqlError> {
    let rows = session.read(sql::OLDEST_HISTORY, &[SWEPT_ROWS.into()])?;
    let read = |mut row: Row| (row.next_number(), row.next_number());
    let old: Vec<_> =
        rows.into_iter().map(read).take_while(|(_, at_ms)| *at_ms < before_ms).collect();
    if let Some((last, _)) = old.last() {
        session.write(sql::DROP_HISTORY, &[(*last).into()])?;
    }
    Ok(old.len() as u64 == SWEPT_ROWS)
}
