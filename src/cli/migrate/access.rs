//! The flags with which the import, the bridge and the check reach both servers. Passwords are
//! never flags, because every local user can read a command line.

use super::{EnvVars, Error};
use crate::cli::context::{self, Resolved};
use crate::cli::{prompt, remote};
use clap::Args;
use nacre_migrate::http::{Auth, ClientLimits, HttpClient, HttpError};
use nacre_migrate::side::Server;
use nacre_migrate::state::{StateDirectory, StateError};
use nacre_remote::args::ConnectionArgs;
use nacre_remote::client::parse_servers;
use nacre_remote::http::{MIGRATION_USER_AGENT, base_url};
use nacre_remote::output::note;
use nacre_remote::risk::OnRisk;
use nacre_remote::variable::{self, get_variable};
use nacre_runtime::clock::Epoch;
use nacre_transport::outbound::TrustRoots;
use std::path::{Path, PathBuf};

const DEFAULT_TARGET: &str = "http://127.0.0.1:8848";

/// How one server's credentials are passed, for prompts and errors.
struct LoginNames {
    server: &'static str,
    variable: &'static str,
    password_flag: &'static str,
    /// Follows "authentication is required".
    hint: &'static str,
}

const SOURCE_NAMES: LoginNames = LoginNames {
    server: "the old server",
    variable: "NACRE_FROM_PASSWORD",
    password_flag: "--password-file",
    hint: "; name an administrator of the old server with --user, or pass --token-file",
};

const TARGET_NAMES: LoginNames = LoginNames {
    server: "the new server",
    variable: "NACRE_TO_PASSWORD",
    password_flag: "--to-password-file",
    hint: "; name an administrator of the new server with --to-user, or pass --to-token-file",
};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ServerAccess {
    #[command(flatten)]
    pub source: SourceAccess,
    #[command(flatten)]
    pub target: TargetAccess,
    /// Directory for the baseline, the list of imported items and the write log [default: one for
    /// each pair of addresses in ~/.local/state/nacre/migration]
    #[arg(long, value_name = "DIRECTORY")]
    pub state: Option<PathBuf>,
}

/// The credentials for the old server.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct SourceAccess {
    /// User of the old server, an administrator; the password is in NACRE_FROM_PASSWORD, or in the
    /// file of --password-file, or prompted for
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    #[arg(long, value_name = "FILE", requires = "user", help = "File with the password")]
    password_file: Option<PathBuf>,
    /// File with a token of the old server, instead of user and password
    #[arg(long, value_name = "FILE", conflicts_with = "user")]
    token_file: Option<PathBuf>,
}

/// The address and the credentials of the new server.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct TargetAccess {
    /// Address of the new server [default: the first of NACRE_SERVER or of the selected context,
    /// or http://127.0.0.1:8848]
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
    /// Context with the address, the CA and the login of the new server (NACRE_CONTEXT)
    #[arg(long, visible_alias = "to-context", value_name = "NAME", conflicts_with = "to")]
    context: Option<String>,
    /// User of the new server; the password is in NACRE_TO_PASSWORD, or in the file of
    /// --to-password-file, or prompted for
    #[arg(long, value_name = "NAME")]
    to_user: Option<String>,
    #[arg(long, value_name = "FILE", requires = "to_user", help = "File with the password")]
    to_password_file: Option<PathBuf>,
    /// File with a token of the new server, instead of user and password
    #[arg(long, value_name = "FILE", conflicts_with = "to_user")]
    to_token_file: Option<PathBuf>,
}

/// One server's address and credentials, as the flags and the environment give them.
#[derive(Clone)]
pub struct Remote {
    pub address: String,
    pub login: Auth,
    /// The CAs of a context. With them, `address` is a complete base URL.
    trust: Option<TrustRoots>,
    login_hint: &'static str,
    /// Follows the error for a server that does not respond.
    address_hint: &'static str,
}

impl Remote {
    pub fn client(&self, limits: ClientLimits, clock: Epoch) -> HttpClient {
        let (address, login) = (self.address.clone(), self.login.clone());
        let client = match self.trust.as_ref() {
            None => HttpClient::new(&address, login, limits, clock),
            trust => {
                HttpClient::with_base(address, trust, MIGRATION_USER_AGENT, login, limits, clock)
            }
        };
        client.with_login_hint(self.login_hint)
    }

    pub fn connect(&self, limits: ClientLimits, clock: Epoch) -> Result<Server, HttpError> {
        self.connect_with(self.client(limits, clock))
    }

    pub fn connect_with(&self, client: HttpClient) -> Result<Server, HttpError> {
        Server::connect(client).map_err(|mut error| {
            if error.status == 0 {
                error.text.push_str(self.address_hint);
            } else if !error.text.contains(&self.address) {
                error.text = format!("{}: {}", self.address, error.text);
            }
            error
        })
    }

    pub fn without_login(&self) -> Self {
        Self { login: Auth::None, ..self.clone() }
    }
}

impl SourceAccess {
    pub fn has_login(&self) -> bool {
        self.user.is_some() || self.token_file.is_some()
    }

    /// Prompts for the password if it is needed and was not given.
    pub fn remote(&self, address: &str, environment: &EnvVars) -> Result<Remote, Error> {
        let files = (self.password_file.as_deref(), self.token_file.as_deref());
        Ok(Remote {
            address: address.to_owned(),
            login: login(self.user.as_deref(), files, &SOURCE_NAMES, environment)?,
            trust: None,
            login_hint: SOURCE_NAMES.hint,
            address_hint: "",
        })
    }
}

impl TargetAccess {
    /// Applies `--on-risk` if the new server would be the default one.
    pub fn confirm_default_server(
        &self,
        flag: Option<OnRisk>,
        environment: &EnvVars,
    ) -> Result<(), Error> {
        if self.to.is_some() {
            return Ok(());
        }

        let options = ConnectionArgs { context: self.context.clone(), ..ConnectionArgs::default() };
        let checked = OnRisk::select(flag, environment).and_then(|on_risk| {
            context::resolve(&options, environment)?.confirm_default_server("--to", on_risk)
        });
        checked.map_err(|error| Error::cannot_run(error.to_string()))
    }

    /// The namespace of NACRE_NAMESPACE, or of the context that names the new server.
    pub fn default_namespace(&self, environment: &EnvVars) -> Result<Option<String>, Error> {
        let options = ConnectionArgs { context: self.context.clone(), ..ConnectionArgs::default() };
        let environment = match self.to {
            Some(_) => environment.to_vec(),
            None => {
                let resolved = context::resolve(&options, environment);
                resolved.map_err(|error| Error::cannot_run(error.to_string()))?.environment
            }
        };
        Ok(get_variable(&environment, variable::NAMESPACE).map(str::to_owned))
    }

    /// Prompts for the password if it is needed and was not given.
    pub fn remote(&self, environment: &EnvVars) -> Result<Remote, Error> {
        let files = (self.to_password_file.as_deref(), self.to_token_file.as_deref());
        let mut target = Remote {
            address: self.to.clone().unwrap_or_else(|| DEFAULT_TARGET.to_owned()),
            login: login(self.to_user.as_deref(), files, &TARGET_NAMES, environment)?,
            trust: None,
            login_hint: TARGET_NAMES.hint,
            address_hint: "; the new server's address is set with --to or --context",
        };
        if self.to.is_none() {
            let applied = self.apply_context(&mut target, environment);
            applied.map_err(|error| Error::cannot_run(error.to_string()))?;
        }
        Ok(target)
    }

    /// The new server as the other commands that write configs reach it, with all its nodes.
    pub fn connection(
        &self,
        environment: &EnvVars,
    ) -> Result<(ConnectionArgs, Resolved, Auth), Error> {
        let files = (self.to_password_file.as_deref(), self.to_token_file.as_deref());
        let login = login(self.to_user.as_deref(), files, &TARGET_NAMES, environment)?;
        let mut options = ConnectionArgs {
            context: self.context.clone(),
            user: self.to_user.clone(),
            password_file: self.to_password_file.clone(),
            token_file: self.to_token_file.clone(),
            timeout: Some(super::IMPORT_TIMEOUT),
            ..ConnectionArgs::default()
        };
        if let Some(address) = &self.to {
            options.server = Some(base_url(address));
            return Ok((options, Resolved { environment: Vec::new(), name: None }, login));
        }

        let failed = |error: nacre_remote::Error| Error::cannot_run(error.to_string());
        let resolved = context::resolve(&options, environment).map_err(failed)?;
        resolved.announce();
        if let (None, Some(server)) = (&resolved.name, get_variable(environment, variable::SERVER))
        {
            note(&format!("using NACRE_SERVER ({server}) as the new server"));
        }

        let login = match login {
            Auth::None => {
                remote::resolve_login(&options, false, &resolved.environment).map_err(failed)?
            }
            given => given,
        };
        Ok((options, resolved, login))
    }

    /// Takes the first server of the environment or context, and its login unless flags give one.
    fn apply_context(
        &self,
        target: &mut Remote,
        environment: &EnvVars,
    ) -> Result<(), nacre_remote::Error> {
        let options = ConnectionArgs { context: self.context.clone(), ..ConnectionArgs::default() };
        let resolved = context::resolve(&options, environment)?;
        if get_variable(&resolved.environment, variable::SERVER).is_none() {
            return Ok(());
        }
        resolved.announce();

        let (servers, trust) = parse_servers(&options, &resolved.environment)?;
        (target.address, target.trust) = (servers[0].url(), trust);
        if resolved.name.is_none() {
            note(&format!("using NACRE_SERVER ({}) as the new server", target.address));
        }

        if matches!(target.login, Auth::None) {
            target.login = remote::resolve_login(&options, false, &resolved.environment)?;
        }
        Ok(())
    }
}

impl ServerAccess {
    /// The state directory for two base URLs: that of `--state`, or the first default that exists
    /// or can be created. A dry run creates none.
    pub fn state_directory(
        &self,
        [old, new]: [&str; 2],
        data: &Path,
        environment: &EnvVars,
        dry_run: bool,
    ) -> Result<StateDirectory, StateError> {
        let create = |it: StateDirectory| if dry_run { Ok(it) } else { it.create().map(|()| it) };
        if let Some(path) = &self.state {
            return create(StateDirectory(path.clone()));
        }
        let roots = [("XDG_STATE_HOME", "nacre"), ("HOME", ".local/state/nacre")];
        let root = |(variable, below): &(&str, &str)| {
            let (_, value) = environment.iter().find(|(name, _)| name == variable)?;
            Some(Path::new(value).join(below)).filter(|path| path.is_absolute())
        };
        let below = |root: &Path| StateDirectory::new(&root.join("migration"), old, new);
        let defaults: Vec<_> = roots.iter().filter_map(root).map(|root| below(&root)).collect();
        let existing = defaults.iter().cloned().chain([below(data)]).find(|it| it.0.is_dir());
        let created = || defaults.into_iter().find_map(|it| create(it).ok());
        existing.or_else(created).map_or_else(|| create(below(data)), Ok)
    }
}

fn login(
    user: Option<&str>,
    (password, token): (Option<&Path>, Option<&Path>),
    names: &LoginNames,
    environment: &EnvVars,
) -> Result<Auth, Error> {
    if let Some(token) = token {
        return Ok(Auth::Token(read_secret(token)?));
    }
    let Some(user) = user else { return Ok(Auth::None) };

    let LoginNames { server, variable, password_flag, .. } = names;
    let from_env = environment.iter().find(|(name, _)| name == variable);
    let password = match (password, from_env) {
        (Some(file), _) => read_secret(file)?,
        (None, Some((_, password))) => password.clone(),
        (None, None) => {
            prompt::prompt_existing_password(&format!("{user} on {server}")).map_err(|error| {
                Error::cannot_run(format!(
                    "failed to read the password of {user}: {error}; pass {password_flag}, or set \
                     {variable}"
                ))
            })?
        }
    };
    Ok(Auth::Password { user: user.to_owned(), password })
}

fn read_secret(path: &Path) -> Result<String, Error> {
    prompt::read_secret_file(path).map_err(Error::cannot_run)
}
