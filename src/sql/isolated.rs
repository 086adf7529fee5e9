//! Turns a panic in a database client into a lost connection.

use super::session::{Row, Session, SqlError, Value};
use nacre_runtime::panic;

/// Calls the database client. A panic fails only this call, with [`SqlError::ConnectionLost`].
pub fn catch_client_panic<T>(call: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
    panic::isolate("database", call)
        .map_err(|panicked| SqlError::ConnectionLost(panicked.to_string()))?
}

/// Wraps a session to catch driver panics. Drops it after a lost connection: its state is unknown.
pub struct IsolatedSession(Option<Box<dyn Session>>);

impl IsolatedSession {
    pub fn new(session: Box<dyn Session>) -> Self {
        Self(Some(session))
    }

    fn call_isolated<T>(
        &mut self,
        call: impl FnOnce(&mut dyn Session) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let closed = || SqlError::ConnectionLost("the connection is closed".to_owned());
        let session = self.0.as_deref_mut().ok_or_else(closed)?;
        let result = catch_client_panic(|| call(session));
        if matches!(result, Err(SqlError::ConnectionLost(_))) {
            let session = self.0.take();
            // Ignore a panic in the drop: the panic hook logs it, and the call has already failed.
            let _ = panic::isolate("database", || drop(session));
        }
        result
    }
}

impl Session for IsolatedSession {
    fn for_each_row(
        &mut self,
        statement: &str,
        values: &[Value],
        take: &mut dyn FnMut(Row),
    ) -> Result<(), SqlError> {
        self.call_isolated(|session| session.for_each_row(statement, values, take))
    }

    fn write(&mut self, statement: &str, values: &[Value]) -> Result<u64, SqlError> {
        self.call_isolated(|session| session.write(statement, values))
    }

    fn begin(&mut self) -> Result<(), SqlError> {
        self.call_isolated(|session| session.begin())
    }

    fn commit(&mut self) -> Result<(), SqlError> {
        self.call_isolated(|session| session.commit())
    }

    fn roll_back(&mut self) -> Result<(), SqlError> {
        self.call_isolated(|session| session.roll_back())
    }

    fn is_writable(&mut self) -> Result<bool, SqlError> {
        self.call_isolated(|session| session.is_writable())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::fake::FakeSession;

    #[test]
    fn a_panic_fails_the_call_and_closes_the_session() {
        let mut session = IsolatedSession::new(Box::new(FakeSession(vec![Vec::new()])));
        assert_eq!(session.is_writable(), Ok(true));
        let result = session.for_each_row("", &[], &mut |_| panic!("a bug"));
        assert!(
            matches!(result, Err(SqlError::ConnectionLost(reason)) if reason.contains("internal error"))
        );
        assert!(session.0.is_none());
        assert!(matches!(session.commit(), Err(SqlError::ConnectionLost(_))));
    }
}
