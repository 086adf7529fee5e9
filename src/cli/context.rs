//! Named contexts: the servers, CA, namespace and login of a cluster, in a file of the user.
//!
//! A context takes effect by supplying the environment variables of the remote commands.

use crate::cli::prompt;
use clap::{Args, Subcommand};
use nacre_proto::charset;
use nacre_remote::Error;
use nacre_remote::args::ConnectionArgs;
use nacre_remote::output::{Output, note, table};
use nacre_remote::risk::OnRisk;
use nacre_remote::variable::{self, Environment, get_variable};
use nacre_runtime::file::{DIRECTORY_MODE, write_atomic};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

const FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum ContextCommand {
    /// List the contexts, without their secrets
    List,
    /// Create a context, or change the given fields of one
    #[command(alias = "add")]
    Set(Box<SetArgs>),
    /// Select the context that commands use unless they get --context or --server
    Use {
        /// Name of the context
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Select no context
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a context and its login
    Remove {
        /// Name of the context
        name: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct SetArgs {
    /// Name of the context
    #[arg(value_parser = parse_name)]
    name: String,
    /// HOST, HOST:PORT or URL; separate the nodes of one cluster by commas
    #[arg(long, short, value_name = "ADDRESS")]
    server: Option<String>,
    /// Path prefix for addresses without a path
    #[arg(long, value_name = "PATH")]
    context_path: Option<String>,
    /// Use HTTPS and trust the CAs in this file
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Default namespace ID
    #[arg(long, short, value_name = "ID")]
    namespace: Option<String>,
    /// User name. Unless a password is stored, each command asks for it
    #[arg(long, short, value_name = "NAME")]
    user: Option<String>,
    /// Store the password that this file contains
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Ask for the password and store it
    #[arg(long, conflicts_with = "password_file")]
    save_password: bool,
    /// Store the token that this file contains, in place of a user
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["user", "password_file", "save_password"])]
    token_file: Option<PathBuf>,
    /// Also select the context
    #[arg(long = "use")]
    select: bool,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_valid =
        !text.is_empty() && text.chars().all(|it| it.is_alphanumeric() || "_-.".contains(it));
    if is_valid { Ok(text.to_owned()) } else { Err("expected letters, digits and _-.") }
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Context {
    server: String,
    context_path: String,
    ca_file: String,
    namespace: String,
    user: String,
    password: String,
    token: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ContextFile {
    format: u32,
    current: Option<String>,
    contexts: BTreeMap<String, Context>,
}

fn file_path(environment: &Environment) -> Option<PathBuf> {
    let get = |name| get_variable(environment, name).map(PathBuf::from);
    let directory = || get("XDG_CONFIG_HOME").or_else(|| Some(get("HOME")?.join(".config")));
    get(variable::CONTEXTS_FILE).or_else(|| Some(directory()?.join("nacre/contexts.json")))
}

fn file_error(path: &Path, cause: impl std::fmt::Display) -> Error {
    Error::Input(format!("{}: {cause}", path.display()))
}

impl ContextFile {
    fn read(environment: &Environment) -> Result<Self, Error> {
        let empty = Self { format: FORMAT, current: None, contexts: BTreeMap::new() };
        let Some(path) = file_path(environment) else { return Ok(empty) };
        let mode = match fs::metadata(&path) {
            Ok(metadata) => metadata.permissions().mode(),
            // After sudo, HOME may be another user's.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied
                ) =>
            {
                return Ok(empty);
            }
            Err(error) => return Err(file_error(&path, error)),
        };
        if mode & 0o077 != 0 {
            return Err(file_error(&path, "other users have access to it; run chmod 600 on it"));
        }

        let bytes = fs::read(&path).map_err(|error| file_error(&path, error))?;
        let text = charset::decode(&bytes).map_err(|error| file_error(&path, error))?;
        Self::parse(&text).map_err(|cause| file_error(&path, cause))
    }

    fn parse(text: &str) -> Result<Self, String> {
        // serde's own message may quote a password.
        let file: Self = serde_json::from_str(text).map_err(|it| {
            format!("invalid content at line {}, column {}", it.line(), it.column())
        })?;
        match file.format {
            FORMAT => Ok(file),
            other => Err(format!("format {other} needs a later release of nacre")),
        }
    }

    fn write(&self, environment: &Environment) -> Result<(), Error> {
        let path = file_path(environment)
            .ok_or_else(|| Error::Input(format!("set HOME or {}", variable::CONTEXTS_FILE)))?;
        let directory = path.parent().unwrap_or(Path::new(""));
        let created = DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(directory);

        let text = format!("{:#}\n", json!(self));
        created
            .and_then(|()| write_atomic(&path, text.as_bytes()))
            .map_err(|it| file_error(&path, it))
    }

    fn get(&self, name: &str) -> Result<&Context, Error> {
        let unknown =
            || Error::Input(format!("context {name} does not exist; see nacre context list"));
        self.contexts.get(name).ok_or_else(unknown)
    }
}

/// The environment of a remote command, with the values of its context.
pub struct Resolved {
    pub environment: Vec<(String, String)>,
    /// The name of the context, if one applies.
    pub name: Option<String>,
}

impl Resolved {
    /// Applies `on_risk` if a destructive command without `flag` would use the default server.
    pub fn confirm_default_server(&self, flag: &str, on_risk: OnRisk) -> Result<(), Error> {
        if get_variable(&self.environment, variable::SERVER).is_some() {
            return Ok(());
        }

        on_risk.confirm(
            "this command can delete data on the default server, 127.0.0.1:8848",
            &format!("name the server with {flag}, NACRE_SERVER or a context"),
        )
    }

    /// Prints which context a command uses, before it changes something.
    pub fn announce(&self) {
        if let Some(name) = &self.name {
            let server = get_variable(&self.environment, variable::SERVER).unwrap_or_default();
            note(&format!("using context {name} ({server})"));
        }
    }
}

/// Applies the context that the options select. Its login is never sent to other servers, and a
/// context that is named explicitly never gets the login of the environment.
pub fn resolve(connection: &ConnectionArgs, environment: &Environment) -> Result<Resolved, Error> {
    let get = |name| get_variable(environment, name);
    let unchanged = || Ok(Resolved { environment: environment.to_vec(), name: None });
    let named = match (connection.context.as_deref(), get(variable::CONTEXT), get(variable::SERVER))
    {
        (Some(name), ..) => Some(name),
        _ if connection.server.is_some() => return unchanged(),
        (None, Some(_), Some(_)) => {
            return Err(Error::Input("NACRE_CONTEXT and NACRE_SERVER are both set".to_owned()));
        }
        (None, None, Some(_)) => return unchanged(),
        (None, name, None) => name,
    };

    let file = ContextFile::read(environment)?;
    let Some(name) = named.or(file.current.as_deref()) else { return unchanged() };
    let mut context = file.get(name)?.clone();

    let mut environment = environment.to_vec();
    if connection.context.is_some() {
        environment.retain(|(name, _)| !variable::ALL.contains(&&**name));
    }
    let user = connection.user.as_deref().or(get_variable(&environment, variable::USER));
    if user.is_some_and(|user| user != context.user)
        || get_variable(&environment, variable::TOKEN).is_some()
    {
        (context.user, context.password, context.token) = Default::default();
    }

    for (name, value) in [
        (variable::SERVER, context.server),
        (variable::CONTEXT_PATH, context.context_path),
        (variable::CA_FILE, context.ca_file),
        (variable::NAMESPACE, context.namespace),
        (variable::USER, context.user),
        (variable::PASSWORD, context.password),
        (variable::TOKEN, context.token),
    ] {
        if get_variable(&environment, name).is_none() {
            environment.insert(0, (name.to_owned(), value));
        }
    }
    Ok(Resolved { environment, name: Some(name.to_owned()) })
}

pub fn names(environment: &Environment) -> Result<Vec<String>, Error> {
    Ok(ContextFile::read(environment)?.contexts.into_keys().collect())
}

pub fn run(
    command: &ContextCommand,
    output: Output,
    environment: &Environment,
) -> Result<(), Error> {
    let mut file = ContextFile::read(environment)?;
    let done = match command {
        ContextCommand::List => return list(&file, output),
        ContextCommand::Set(args) => {
            update(file.contexts.entry(args.name.clone()).or_default(), args)?;
            if args.select {
                file.current = Some(args.name.clone());
            }
            match file.current.as_ref() == Some(&args.name) {
                true => format!("saved context {}, which is selected", args.name),
                false => {
                    format!("saved context {0}; select it with: nacre context use {0}", args.name)
                }
            }
        }
        ContextCommand::Use { name, .. } => {
            name.iter().try_for_each(|name| file.get(name).map(drop))?;
            file.current.clone_from(name);
            name.as_ref()
                .map_or("no context is selected".to_owned(), |it| format!("using context {it}"))
        }
        ContextCommand::Remove { name } => {
            file.get(name)?;
            file.contexts.remove(name);
            file.current.take_if(|current| current == name);
            format!("removed context {name}")
        }
    };

    file.write(environment)?;
    if file.current.is_some() && get_variable(environment, variable::SERVER).is_some() {
        note("warning: NACRE_SERVER is set, and takes precedence over the selected context");
    }
    output.print(&json!({ "done": done, "current": file.current }), || format!("{done}\n"))
}

fn update(context: &mut Context, args: &SetArgs) -> Result<(), Error> {
    let read = |path: &PathBuf| prompt::read_secret_file(path).map_err(Error::Input);
    let locate = |path: &PathBuf| fs::canonicalize(path).map_err(|error| file_error(path, error));
    let ca_file = args.ca_file.as_ref().map(locate).transpose()?;

    if args.token_file.is_some() || args.user.as_ref().is_some_and(|user| *user != context.user) {
        (context.user, context.password, context.token) = Default::default();
    }
    let has_secret = !context.password.is_empty() || !context.token.is_empty();
    if has_secret && args.server.as_ref().is_some_and(|server| *server != context.server) {
        (context.password, context.token) = Default::default();
        note("the password or token of the previous servers is no longer stored");
    }

    for (field, value) in [
        (&mut context.server, args.server.clone()),
        (&mut context.context_path, args.context_path.clone()),
        (&mut context.ca_file, ca_file.map(|path| path.display().to_string())),
        (&mut context.namespace, args.namespace.clone()),
        (&mut context.user, args.user.clone()),
        (&mut context.password, args.password_file.as_ref().map(read).transpose()?),
        (&mut context.token, args.token_file.as_ref().map(read).transpose()?),
    ] {
        if let Some(value) = value {
            *field = value;
        }
    }

    if context.server.trim().is_empty() {
        return Err(Error::Input("a context needs --server".to_owned()));
    }
    nacre_remote::client::check_addresses(&context.server, !context.ca_file.is_empty())?;
    if context.user.is_empty() && (args.save_password || !context.password.is_empty()) {
        return Err(Error::Input("a password needs --user".to_owned()));
    }
    if args.save_password {
        context.password = prompt::prompt_existing_password(&context.user)
            .map_err(|error| Error::Input(format!("failed to read the password: {error}")))?;
    }
    Ok(())
}

fn list(file: &ContextFile, output: Output) -> Result<(), Error> {
    let is_current = |name: &String| file.current.as_ref() == Some(name);
    let login = |context: &Context| match (&*context.user, context.token.is_empty()) {
        (_, false) => "token".to_owned(),
        (user, _) if context.password.is_empty() => user.to_owned(),
        (user, _) => format!("{user}, with password"),
    };

    let json = file.contexts.iter().map(|(name, it)| {
        json!({
            "name": name, "current": is_current(name), "server": it.server, "caFile": it.ca_file,
            "namespace": it.namespace, "user": it.user,
        })
    });
    let rows = file.contexts.iter().map(|(name, it)| {
        let mark = if is_current(name) { "*" } else { " " };
        [mark.to_owned(), name.clone(), it.server.clone(), it.namespace.clone(), login(it)]
    });

    let absence = file.contexts.is_empty().then(|| "no contexts; see nacre context set".to_owned());
    let header = ["CURRENT", "NAME", "SERVER", "NAMESPACE", "LOGIN"];
    output.print_list(&json.collect(), absence, || table(header, rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_of_format_1_is_read() {
        let file = ContextFile::parse(include_str!("contexts-1.json")).unwrap();
        assert_eq!(file.get(file.current.as_ref().unwrap()).unwrap().user, "alice");
    }

    #[test]
    fn errors_do_not_quote_the_file() {
        let error = ContextFile::parse(r#"{"format": "secret"}"#).err().unwrap();
        assert!(!error.contains("secret"), "{error}");
    }
}
