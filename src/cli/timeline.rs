//! Runs `nacre events --since` on a cluster, or on the node of a data directory.

use nacre_admin::commands::wire::CommandError;
use nacre_messages::timeline::{TimelinePage, TimelineRequest};
use nacre_remote::Error;
use nacre_remote::output::Output;
use nacre_remote::timeline::print_events;

/// Prints the events that `fetch` returns. The result has the exit code, and no further text.
pub fn run(
    request: Result<TimelineRequest, Error>,
    json: bool,
    fetch: &dyn Fn(&TimelineRequest) -> Result<TimelinePage, Error>,
) -> Result<(String, u8), CommandError> {
    match request.and_then(|request| print_events(request, Output { json }, fetch)) {
        Ok(exit) => Ok((String::new(), exit)),
        Err(Error::OutputClosed) => Ok((String::new(), 0)),
        Err(error) => Err(CommandError { exit: error.exit_code(), text: error.to_string() }),
    }
}
