//! Runs the command-line tools. Node commands query the node that runs on the data directory. If
//! none does, they read its files while holding the directory's lock.

use crate::cli::command::{
    AboutNode, Chosen, Cluster, Command, Inspect, Kubernetes, Rows, Tool, Trace, User,
};
use crate::cli::ownership::LockedDirectory;
use crate::cli::{check_config, load, manual, prompt, remote};
use nacre_api::local_admin::wire::{
    Hash, Listing, MemberChange, Refusal, Request, Sink, Traced, UserChange, Watched,
};
use nacre_api::local_admin::{
    backup, client, events, inspect, lists, offline, outside, recover, reset, restore, status,
    trace, users, verify,
};
use nacre_auth::password::{self, Password};
use nacre_node::kms::Kms;
use nacre_node::telemetry::tuning;
use nacre_proto::list;
use nacre_runtime::clock;
use nacre_runtime::process::failure::Failure;
use nacre_storage::raft::{FOLDER, check};
use nacre_transport::tls;
use serde_json::Value;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// The output of a tool and its exit code.
type Said = Result<(String, u8), Refusal>;

/// The exit code for success.
const FINE: u8 = verify::FINE;

/// Runs one tool and prints its output.
///
/// # Errors
/// The node rejected the request, or neither the node nor its files could be read.
pub fn run(
    instead: &Tool,
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<ExitCode, Failure> {
    let said = match instead {
        #[cfg(feature = "agent")]
        Tool::Agent(options) => return super::agent::run(options, command, &environment),
        #[cfg(feature = "agent")]
        Tool::Lock(options) => return super::agent::lock(options, command, &environment),
        Tool::Remote(tool) => return remote::run(tool, command, &environment),
        Tool::AboutNode(AboutNode::Status { connection, json })
            if remote::is_selected(connection, command, &environment) =>
        {
            return remote::status(connection, *json, command, &environment);
        }
        Tool::CheckConfig { all, json, .. } => {
            Ok((check_config::run(command, environment, *json, *all)?, FINE))
        }
        Tool::Tuning { clients, cores } => {
            let aim = tuning::Aim { clients: *clients, cores: *cores };
            let (page, settled) = tuning::page(&tuning::Facts::of_this_host(), &aim);
            Ok((page, u8::from(!settled)))
        }
        Tool::Tls { directory, names } => certificates(directory, &words(names)),
        #[cfg(feature = "migrate")]
        Tool::Migration(migration) => {
            let data = load::data_directory(command, environment.clone())?;
            super::migrate::run(migration, &data, &environment).map_err(Refusal::from)
        }
        Tool::Completions { shell } => Ok((manual::completions(*shell), FINE)),
        Tool::Man { directory } => match manual::write(directory) {
            Ok(()) => Ok((String::new(), FINE)),
            Err(error) => Err(Refusal::unseen(format!("{}: {error}", directory.display()))),
        },
        Tool::Restore { directory, replace, plaintext, .. } => {
            let settings = load::settings(command, environment)?;
            let options = restore::Options {
                address: settings.grpc.first().map(ToString::to_string).unwrap_or_default(),
                kms: settings.kms.as_ref(),
                replaces: *replace,
                is_plaintext: *plaintext,
                now_ms: clock::wall_ms(),
            };
            restored(directory, &settings.data, options)
        }
        Tool::AboutNode(tool) => {
            let path = load::data_directory(command, environment.clone())?;
            let kms = || load::settings(command, environment).map(|settings| settings.kms);
            say_what_panics();
            of_a_node(tool, &path, kms)
        }
    };
    let (text, exit) = said.map_err(|refusal| Failure::new(refusal.exit, refusal.text))?;
    print!("{}", nacre_runtime::escape::output(&text));
    Ok(ExitCode::from(exit))
}

/// The values of a repeatable flag, each of which may be a list.
fn words(values: &[String]) -> Vec<String> {
    values.iter().flat_map(|value| list::words_or_all(value)).map(str::to_owned).collect()
}

/// Generates certificates, and writes them to a new directory.
fn certificates(directory: &Path, names: &[String]) -> Said {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let own = ["localhost", "127.0.0.1", "::1", name.trim()].map(str::to_owned);
    let mut all = names.to_vec();
    all.extend(own.into_iter().filter(|name| !name.is_empty() && !names.contains(name)));
    let created = tls::create(&all, Duration::from_millis(clock::wall_ms()))
        .map_err(|why| Refusal::unseen(format!("--name {}: {why}", names.join(","))))?;
    let written = write_certificates(directory, &created);
    let shown = directory.display();
    written.map_err(|error| Refusal::unseen(format!("{shown}: {error}")))?;
    let place = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    let place = place.display();
    let names = all.join(", ");
    Ok((
        format!(
            "Created a test CA and certificates in {place}, valid for 13 months.
Keep the *key.pem files secret. The server certificate is valid for
{names}.

TLS on the gRPC port, in application.properties or with -D:
  nacos.remote.server.rpc.tls.enableTls=true
  nacos.remote.server.rpc.tls.certChainFile={place}/server.pem
  nacos.remote.server.rpc.tls.certPrivateKey={place}/server-key.pem

HTTPS:
  server.ssl.certificate={place}/server.pem
  server.ssl.certificate-private-key={place}/server-key.pem

Require client certificates (mTLS):
  nacos.remote.server.rpc.tls.mutualAuthEnable=true
  nacos.remote.server.rpc.tls.trustCollectionCertFile={place}/authority.pem

Java clients, as system properties (-D):
  nacos.remote.client.rpc.tls.enable=true
  nacos.remote.client.rpc.tls.trustCollectionChainPath=file:{place}/authority.pem
"
        ),
        FINE,
    ))
}

fn write_certificates(directory: &Path, created: &[tls::Created]) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    if fs::read_dir(directory)?.next().is_some() {
        return Err(io::Error::other("the directory is not empty; specify a new or empty one"));
    }
    for tls::Created { name, certificate, key } in created {
        fs::write(directory.join(format!("{name}.pem")), certificate)?;
        let path = directory.join(format!("{name}-key.pem"));
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(key.as_bytes())?;
    }
    Ok(())
}

fn there(path: &Path) -> Result<(), Refusal> {
    if path.is_dir() {
        return Ok(());
    }
    Err(Refusal::unseen(format!(
        "data directory {}: not found; run the command where the node was started, or specify its \
         directory with --data",
        path.display()
    )))
}

/// `kms` loads `nacre.data.kms`. Most tools need no settings, and must work with invalid ones.
fn of_a_node(
    tool: &AboutNode,
    path: &Path,
    kms: impl FnOnce() -> Result<Option<Kms>, Failure>,
) -> Said {
    let kms = || kms().map_err(|failure| Refusal { exit: failure.exit, text: failure.text });
    let is_about_backups = matches!(
        tool,
        AboutNode::Verify { backup: Some(_) }
            | AboutNode::Inspect { what: Some(Inspect::Backups { .. }), .. }
    );
    if !is_about_backups {
        there(path)?;
    }
    match tool {
        AboutNode::Status { json, .. } => {
            let (_, status) = asked(path, &Request::Status)?;
            let exit = if status["fine"] == true { FINE } else { verify::WRONG };
            Ok((shown(*json, &status, || status::text(&status)), exit))
        }
        AboutNode::Inspect { what: None, json } => stored(path, *json),
        AboutNode::Inspect { what: Some(what), json } => listed(path, what, *json),
        AboutNode::Trace { what, json } => {
            let (parts, head) = asked(path, &Request::Trace(traced(what)))?;
            let exit = if head["exists"] == true { FINE } else { verify::WRONG };
            let told = trace::json(&parts, &head);
            Ok((shown(*json, &told, || trace::text(&parts, &head)), exit))
        }
        AboutNode::Events { namespaces, kinds, after, json } => {
            let (namespaces, kinds) = (words(namespaces), kinds.clone());
            followed(path, Watched { namespaces, kinds, resume: after.clone() }, *json)
        }
        AboutNode::User { what } => managed(path, what),
        AboutNode::Cluster { what } => of_the_cluster(what, path, kms),
        AboutNode::Kubernetes { what: Kubernetes::ConfirmDeletions } => {
            changed(path, &Request::ConfirmKubernetesDeletions)
        }
        AboutNode::Backup { directory, json } => backed_up(path, directory, *json),
        AboutNode::Verify { backup: Some(backup) } => {
            verify::verify_backup(backup, kms()?.as_ref())
        }
        AboutNode::Verify { backup: None } if path.join(backup::MANIFEST).exists() => {
            verify::verify_backup(path, kms()?.as_ref())
        }
        AboutNode::Verify { backup: None } => {
            let data = locked(path)?;
            Ok(verify::verify(&data.path().join(FOLDER)))
        }
    }
}

fn of_the_cluster(
    what: &Cluster,
    path: &Path,
    kms: impl FnOnce() -> Result<Option<Kms>, Refusal>,
) -> Said {
    let change = match what.clone() {
        Cluster::Status => {
            let (_, status) = asked(path, &Request::Status)?;
            return Ok((status::members(&status), FINE));
        }
        Cluster::Add { address } => MemberChange::Add { address, replaces: None },
        Cluster::Replace { member, address } => {
            MemberChange::Add { address, replaces: Some(member) }
        }
        Cluster::Remove { address } => MemberChange::Remove { address },
        Cluster::TransferLeader { address } => MemberChange::TransferLeader { address },
        Cluster::UnblockLocks => return changed(path, &Request::UnblockLocks),
        Cluster::Recover => {
            let data = locked(path)?;
            return Ok((recover::recover(data.path(), clock::wall_ms())?, FINE));
        }
        Cluster::Reset => {
            let (kms, data) = (kms()?, locked(path)?);
            return Ok((reset::reset(data.path(), kms.as_ref(), clock::wall_ms())?, FINE));
        }
    };
    changed(path, &Request::Member(change))
}

fn shown(as_json: bool, value: &Value, text: impl FnOnce() -> String) -> String {
    if as_json { format!("{value:#}\n") } else { text() }
}

/// Locks the data directory, so that no node can change the files while they are read.
fn locked(path: &Path) -> Result<LockedDirectory, Refusal> {
    LockedDirectory::open(path).map_err(|unusable| Refusal::unseen(unusable.0))
}

/// Sends a request to the node that runs on the directory. If there is none, serves it from the
/// files.
fn ask(path: &Path, request: &Request, sink: &mut dyn Sink) -> Result<Value, Refusal> {
    let cannot = |error: std::io::Error| {
        let shown = path.display();
        Refusal::unseen(format!("failed to connect to the node on {shown}: {error}"))
    };
    if let Some(stream) = client::connect(path).map_err(cannot)? {
        return client::ask(stream, request, sink);
    }
    let data = locked(path).map_err(|refusal| {
        let text =
            format!("{}; the node is not responding, it may be starting or stopping", refusal.text);
        Refusal { text, ..refusal }
    })?;
    offline::answer(data.path(), request, sink)
}

fn asked(path: &Path, request: &Request) -> Result<(Vec<Value>, Value), Refusal> {
    let mut parts = Vec::new();
    let done = ask(path, request, &mut parts)?;
    Ok((parts, done))
}

/// Prints events until the node or the reader of the output ends.
fn followed(path: &Path, wanted: Watched, as_json: bool) -> Said {
    let mut printer = events::Printer::new(io::stdout(), as_json);
    let ended = ask(path, &Request::Events(wanted), &mut printer);
    match ended {
        Err(_) if printer.is_closed => Ok((String::new(), FINE)),
        ended => ended.map(|_| (String::new(), FINE)),
    }
}

/// Shows the store: of a running node its own report, of a stopped one the contents of its files.
fn stored(path: &Path, as_json: bool) -> Said {
    let running = client::connect(path).ok().flatten();
    let Some(stream) = running else {
        let data = locked(path)?;
        return Ok(inspect::inspect(&data.path().join(FOLDER), as_json));
    };
    let store = client::ask(stream, &Request::Store, &mut Vec::new())?;
    Ok((shown(as_json, &store, || inspect::plain(&store)), FINE))
}

fn listed(path: &Path, what: &Inspect, as_json: bool) -> Said {
    let (name, rows, request) = match what {
        Inspect::Services(rows) => ("services", rows, Request::Services(listing(rows))),
        Inspect::Clients(rows) => ("clients", rows, Request::Clients(listing(rows))),
        Inspect::Configs(rows) => ("configs", rows, Request::Configs(listing(rows))),
        Inspect::Backups { directory } => {
            let rows = backup::list(directory)?;
            let all = serde_json::json!({ "backups": rows });
            return Ok((shown(as_json, &all, || backup::table(&rows)), FINE));
        }
    };
    let (parts, done) = asked(path, &request)?;
    let text = match as_json {
        true => format!("{:#}\n", lists::json(name, parts, &done)),
        false if parts.is_empty() && rows.namespace.is_some() => {
            lists::text(name, &parts, &done)
                + "--namespace takes an ID; see `nacre namespace list`\n"
        }
        false => lists::text(name, &parts, &done),
    };
    Ok((text, FINE))
}

/// Sends a request that changes something, and prints its result.
fn changed(path: &Path, request: &Request) -> Said {
    let (_, done) = asked(path, request)?;
    Ok((format!("{}\n", done["done"].as_str().unwrap_or_default()), FINE))
}

fn listing(rows: &Rows) -> Listing {
    let Rows { namespace, name, limit, from } = rows.clone();
    Listing { namespace, name, limit, from }
}

fn traced(what: &Trace) -> Traced {
    match what.clone() {
        Trace::Service { name, group, namespace } => Traced::Service { namespace, group, name },
        Trace::Config { data_id, group, namespace } => Traced::Config { namespace, group, data_id },
    }
}

fn managed(path: &Path, what: &User) -> Said {
    let (change, made) = match what {
        User::List { json } => {
            let (parts, _) = asked(path, &Request::Users)?;
            let all: Value = parts.iter().filter_map(Value::as_array).flatten().cloned().collect();
            let all = serde_json::json!({ "users": all });
            return Ok((shown(*json, &all, || users::text(&parts)), FINE));
        }
        User::Remove { name } => (UserChange::Remove { name: name.clone() }, None),
        User::Admin(chosen) => {
            let (hash, made) = chosen_password(*chosen)?;
            (UserChange::Admin { hash }, made)
        }
        User::Add { name, chosen } => {
            let (hash, made) = chosen_password(*chosen)?;
            (UserChange::Add { name: name.clone(), hash }, made)
        }
        User::Password { name, chosen } => {
            let (hash, made) = chosen_password(*chosen)?;
            (UserChange::Password { name: name.clone(), hash }, made)
        }
    };
    let (_, done) = asked(path, &Request::User(change))?;
    let mut text = format!(
        "{}: {}\n",
        done["user"].as_str().unwrap_or_default(),
        done["done"].as_str().unwrap_or_default()
    );
    if let Some(Password(made)) = made {
        text.push_str(&format!("password: {made}\n"));
    }
    Ok((text, FINE))
}

/// The hash of the password to store, and the password itself if it was generated.
fn chosen_password(chosen: Chosen) -> Result<(Hash, Option<Password>), Refusal> {
    let unseen =
        |error: std::io::Error| Refusal::unseen(format!("failed to read the password: {error}"));
    let password = match chosen.generate {
        true => password::random(),
        false => Password(prompt::password().map_err(unseen)?),
    };
    password::check(&password.0).map_err(|error| Refusal::no(error.to_string()))?;
    let hash =
        password::hash(&password.0).ok_or_else(|| Refusal::no("failed to hash the password"))?;
    Ok((Hash(hash), chosen.generate.then_some(password)))
}

fn backed_up(path: &Path, directory: &Path, as_json: bool) -> Said {
    let mut keeper = backup::BackupWriter::for_node(path, directory)?;
    let done = ask(path, &Request::Backup, &mut keeper)?;
    let manifest = keeper.finish(&done, clock::wall_ms(), outside::named(path))?;
    let value = serde_json::to_value(&manifest).unwrap_or_default();
    Ok((shown(as_json, &value, || backup::text(&manifest, directory)), manifest.exit_code()))
}

fn restored(backup: &Path, path: &Path, options: restore::Options<'_>) -> Said {
    let (manifest, key) = restore::verify(backup, options.kms)?;
    let data = locked(path)?;
    Ok((restore::restore(backup, (&manifest, key), data.path(), options)?, FINE))
}

/// Reading a corrupt file can panic. The check reports that as a finding, so the panic message is
/// suppressed.
fn say_what_panics() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if check::reading().is_none() {
            before(panic);
        }
    }));
}
