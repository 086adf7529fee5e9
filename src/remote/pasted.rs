//! The commands that nacre prints for the user to paste.
//!
//! They name the servers and the namespace that this command has resolved. The words that were
//! typed would not: a variable or the selected context may differ by the time of the paste.

use crate::args::ConnectionArgs;
use crate::variable::{self, Environment};
use nacre_runtime::escape;
use nacre_transport::outbound::Endpoint;
use std::path::PathBuf;

/// Quotes a word for a POSIX shell, if it needs that.
pub fn quote(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-.:/,%@".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    shlex::try_quote(&escape::one_line(word)).expect("a NUL is escaped").into_owned()
}

/// The option with its value, after a space; empty without a value.
pub fn option(name: &str, value: Option<impl AsRef<str>>) -> String {
    value.map(|value| format!(" {name} {}", quote(value.as_ref()))).unwrap_or_default()
}

/// The options that select the same servers and the same login again. They contain no secret.
pub(crate) fn connection_options(
    options: &ConnectionArgs,
    environment: &Environment,
    context_name: Option<&str>,
    servers: &[Endpoint],
) -> String {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
    let target = match context_name {
        Some(name) => {
            option("--context", Some(name)) + &option("--ca-file", path(&options.ca_file))
        }
        None => {
            let urls = Vec::from_iter(servers.iter().map(Endpoint::url)).join(",");
            let inherited = variable::get_variable(environment, variable::CA_FILE);
            let ca_file = path(&options.ca_file).or(inherited.map(str::to_owned));

            // A URL without a path stands for the default context path.
            let is_root = servers.iter().any(|it| it.target.is_empty());
            option("--server", Some(urls))
                + &option("--context-path", is_root.then_some("/"))
                + &option("--ca-file", ca_file)
        }
    };

    target
        + &option("--user", options.user.as_ref())
        + &option("--password-file", path(&options.password_file))
        + &option("--token-file", path(&options.token_file))
}
