//! `nacre user`: lists and changes the users of a node or a cluster.

use crate::cli::command::{PasswordSource, UserAction};
use crate::cli::prompt;
use crate::cli::report::to_output;
use nacre_admin::commands::users;
use nacre_admin::commands::wire::{CommandError, Hash, Request, UserChange, decode, decode_rows};
use nacre_auth::password::{self, Password};
use nacre_messages::admin::{Confirmation, UserRemoval};
use nacre_remote::risk;
use serde_json::{Value, json};
use std::path::Path;

/// Sends a request, and returns the parts and the end of its response.
type Sender<'a> = &'a dyn Fn(&Request) -> Result<(Vec<Value>, Value), CommandError>;

/// `password_file` has the password to set. Returns the output.
pub fn run(
    action: &UserAction,
    password_file: Option<&Path>,
    as_json: bool,
    send: Sender<'_>,
) -> Result<String, CommandError> {
    let (change, generated) = match action.clone() {
        UserAction::List => {
            let rows = decode_rows(&send(&Request::Users)?.0)?;
            let all = json!({ "users": rows });
            return Ok(to_output(as_json, &all, || users::format_table(&rows)));
        }
        UserAction::Remove { name, revoke_tokens } => {
            let (text, value) = remove(&name, revoke_tokens, send)?;
            return Ok(to_output(as_json, &value, || text));
        }
        UserAction::Admin(source) => {
            let (hash, generated) = obtain_password(source, password_file)?;
            (UserChange::Admin { hash }, generated)
        }
        UserAction::Add { name, password_source } => {
            let (hash, generated) = obtain_password(password_source, password_file)?;
            (UserChange::Add { name, hash }, generated)
        }
        UserAction::Password { name, password_source } => {
            let (hash, generated) = obtain_password(password_source, password_file)?;
            (UserChange::Password { name, hash }, generated)
        }
    };

    let Confirmation { user, done } = decode(&send(&Request::User(change))?.1)?;
    let mut value = json!({ "user": user, "done": done });
    let mut text = format!("{}: {done}\n", user.unwrap_or_default());
    if let Some(Password(generated)) = generated {
        text.push_str(&format!("password: {generated}\n"));
        value["password"] = json!(generated);
    }
    Ok(to_output(as_json, &value, || text))
}

/// Returns the text and the JSON.
fn remove(
    name: &str,
    revoke_tokens: bool,
    send: Sender<'_>,
) -> Result<(String, Value), CommandError> {
    let request = |revoke_tokens| {
        let change = UserChange::Remove { name: name.to_owned(), revoke_tokens };
        decode::<UserRemoval>(&send(&Request::User(change))?.1)
    };

    let UserRemoval { confirmation, tokens } = request(revoke_tokens)?;
    let done = format!("{name}: {}", confirmation.done);
    let mut value = json!({
        "user": name, "done": confirmation.done, "tokens": tokens, "tokensRevoked": revoke_tokens,
    });
    if tokens.is_empty() {
        return Ok((format!("{done}\n"), value));
    }
    let tokens = tokens.join(", ");

    if !revoke_tokens {
        if !ask(&format!("{name} has created the API tokens {tokens}. Revoke them too?")) {
            let text = format!(
                "{done}\nthe API tokens that this user has created stay valid: {tokens}\n\
                 to revoke them, repeat this command with --revoke-tokens\n"
            );
            return Ok((text, value));
        }
        request(true)?;
        value["tokensRevoked"] = json!(true);
    }
    Ok((format!("{done}\nrevoked the API tokens {tokens}\n"), value))
}

/// Without a terminal, the answer is no.
fn ask(question: &str) -> bool {
    risk::can_ask() && risk::agrees(question).unwrap_or(false)
}

/// The hash of the password to store, and the password itself if it was generated.
fn obtain_password(
    source: PasswordSource,
    file: Option<&Path>,
) -> Result<(Hash, Option<Password>), CommandError> {
    let password = match (source.generate, file) {
        (true, Some(_)) => Err("specify either --generate or --password-file".to_owned()),
        (true, None) => Ok(password::generate_plain()),
        (false, Some(path)) => prompt::read_secret_file(path).map(Password),
        (false, None) => prompt::prompt_new_password()
            .map(Password)
            .map_err(|error| format!("failed to read the password: {error}")),
    };
    let password = password.map_err(CommandError::cannot_run)?;

    password::validate(&password.0).map_err(|error| CommandError::rejected(error.to_string()))?;
    let hash = password::hash(&password.0)
        .ok_or_else(|| CommandError::rejected("failed to hash the password"))?;
    Ok((Hash(hash), source.generate.then_some(password)))
}
