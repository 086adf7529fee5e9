//! Runs the command-line tools. Node commands query a cluster, or the node that runs on the data
//! directory. If none does, they read its files while holding the directory's lock.

use crate::cli::cluster::{Cluster, CountedRow};
use crate::cli::command::{
    ClusterAction, Command, InspectAction, KubernetesAction, ListOptions, NodeCommand, Tool,
    TraceAction,
};
use crate::cli::ownership::LockedDirectory;
use crate::cli::report::{confirmation, to_output};
use crate::cli::{
    check_config, completion, context, key_list, load, manual, remote, scale, timeline, tls,
    tuning, user, webhook,
};
use crate::settings::keys;
use crate::settings::source::Origin;
use crate::startup::saved_instances::carry_over;
use crate::startup::version;
use clap::CommandFactory;
use nacre_admin::commands::lists::table::{ListRow, Listing};
use nacre_admin::commands::trace::text::Trace;
use nacre_admin::commands::wire::{
    CommandError, EventSelection, ListRequest, MemberChange, Request, Sink, TraceTarget, decode,
};
use nacre_admin::commands::{
    backup, client, database_marker, events, inspect, offline, recover, reset, restore, status,
    verify,
};
use nacre_messages::admin::Confirmation;
use nacre_messages::health::Check;
use nacre_messages::lists::{ListedConfig, ListedService};
use nacre_messages::timeline::{TimelinePage, TimelineRequest};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_node::kms::Kms;
use nacre_node::telemetry::tuning::TargetLoad;
use nacre_proto::list;
use nacre_remote::output::{Output, note};
use nacre_remote::risk::OnRisk;
use nacre_remote::variable::{self, Environment, get_variable};
use nacre_runtime::clock;
use nacre_runtime::process::failure::FatalError;
use nacre_shards::key::PUBLIC;
use nacre_storage::raft::{DIR, check};
use nacre_terminal::colour;
use serde_json::{Value, json};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

type ToolResult = Result<(String, u8), CommandError>;

const EXIT_OK: u8 = verify::EXIT_OK;

pub fn run(
    subcommand: &Tool,
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<ExitCode, FatalError> {
    let result = match subcommand {
        #[cfg(feature = "agent")]
        Tool::Agent(options) => return super::agent::run(options, command, &environment),
        #[cfg(feature = "agent")]
        Tool::Lock(options) => return super::agent::run_lock(options, command, &environment),
        Tool::Remote(tool) => return remote::run(tool, command, &environment),
        Tool::Serve(_) => unreachable!("main starts the node"),
        Tool::Context { command, json } => {
            let result = context::run(command, Output { json: *json }, &environment);
            return remote::into_exit_code(result.map(|()| EXIT_OK));
        }
        Tool::Settings { filter, json } => {
            Ok((key_list::format(filter.as_deref().unwrap_or(""), *json), EXIT_OK))
        }
        Tool::Version { json } => {
            let text = || Command::command().render_long_version();
            Ok((to_output(*json, &version::to_json(), text), EXIT_OK))
        }
        Tool::CheckConfig { all, json, .. } => {
            Ok((check_config::run(command, environment, *json, *all)?, EXIT_OK))
        }
        Tool::Tuning { clients, cores, json } => {
            Ok(tuning::run(&TargetLoad { clients: *clients, cores: *cores }, *json))
        }
        Tool::Scale(options) => run_scale(options),
        Tool::Tls(options) => run_tls(options),
        #[cfg(feature = "migrate")]
        Tool::Migration(migration) => {
            let data = load::data_directory(command, environment.clone())?;
            super::migrate::run(migration, &data, &environment, command.on_risk)
                .map_err(CommandError::from)
        }
        Tool::Completions { shell, program } => completion::script(*shell, program.as_deref())
            .map(|script| (script, EXIT_OK))
            .map_err(|error| CommandError::cannot_run(error.to_string())),
        Tool::Man { directory } => run_man(directory),
        Tool::Restore { directory, replace, plaintext, json, .. } => {
            let settings = load::load_settings(command, environment.clone())?;
            let is_configured = settings
                .inventory
                .effective
                .iter()
                .any(|it| it.key == keys::DATA.name && it.origin != Origin::Default);
            if *replace && !is_configured {
                let has_store = settings.data.join(DIR).exists();
                confirm_default_directory(&settings.data, has_store, command, &environment)?;
            }

            if *replace && !settings.data.join(DIR).exists() {
                note(&format!("warning: {} has no data to replace", settings.data.display()));
            }

            let options = restore::RestoreOptions {
                address: settings.grpc.first().map(ToString::to_string).unwrap_or_default(),
                kms: settings.kms.as_ref(),
                replaces: *replace,
                is_plaintext: *plaintext,
                now_ms: clock::wall_ms(),
            };
            run_restore(directory, &settings.data, options, *json)
        }
        Tool::Node(tool) => return dispatch_node_command(tool, command, environment),
    };
    print_result(result)
}

fn dispatch_node_command(
    tool: &NodeCommand,
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<ExitCode, FatalError> {
    let data = || load::data_directory(command, environment.clone());
    let selected = remote::select_cluster(tool, command, &environment, || data().ok());

    let Some(resolved) = selected.map_err(fatal)? else {
        let is_named = load::named_data_directory(command, environment.clone())?.is_some();
        let path = data()?;
        if tool.replaces_data() && !is_named {
            let has_store = path.join(DIR).exists() || reset::is_reset_interrupted(&path);
            confirm_default_directory(&path, has_store, command, &environment)?;
        }

        let on_risk = OnRisk::select(command.on_risk, &environment).map_err(fatal)?;
        let kms = match load::key_service(command, environment, &path) {
            Err(error) if tool.replaces_data() || tool.settings_file().is_some() => {
                return Err(error);
            }
            // The files name their key service, so the other commands do not need the settings.
            result => result.unwrap_or_default(),
        };

        silence_file_check_panics();
        return print_result(run_local_command(
            tool,
            LocalNode { path: &path, kms: kms.as_ref() },
            on_risk,
        ));
    };

    let client = remote::connect(tool, &resolved).map_err(fatal)?;
    if let NodeCommand::Status { json, ignore_settings, .. } = tool {
        return remote::run_status(&client, *json, *ignore_settings);
    }
    let namespace = get_variable(&resolved.environment, variable::NAMESPACE).unwrap_or(PUBLIC);
    print_result(run_node_command(tool, &Target::Cluster(Cluster(&client)), namespace))
}

fn fatal(error: nacre_remote::Error) -> FatalError {
    FatalError::new(error.exit_code(), error.to_string())
}

/// Applies `--on-risk` before a command replaces the data in a directory that nobody has named.
/// Without data there, the command runs in the wrong directory, and would only appear to succeed.
fn confirm_default_directory(
    path: &Path,
    has_data: bool,
    command: &Command,
    environment: &Environment,
) -> Result<(), FatalError> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    if !has_data {
        let text = format!("the default directory {} has no data; specify --data", path.display());
        return Err(fatal(nacre_remote::Error::Input(text)));
    }

    let risk =
        format!("this command replaces the data in the default directory {}", path.display());
    let on_risk = OnRisk::select(command.on_risk, environment).map_err(fatal)?;
    on_risk.confirm(&risk, "specify --data").map_err(fatal)
}

fn print_result(result: ToolResult) -> Result<ExitCode, FatalError> {
    let (text, exit) = result.map_err(|failure| FatalError::new(failure.exit, failure.text))?;
    match io::stdout().write_all(colour::render(&text).as_bytes()) {
        // A closed pipe means that its reader, such as `head`, has seen enough.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(FatalError::new(2, format!("failed to write the output: {error}")))
        }
        _ => Ok(ExitCode::from(exit)),
    }
}

fn run_man(directory: &Path) -> ToolResult {
    match manual::write_man_pages(directory) {
        Ok(()) => Ok((String::new(), EXIT_OK)),
        Err(error) => Err(CommandError::cannot_run(format!("{}: {error}", directory.display()))),
    }
}

fn run_scale(options: &scale::ScaleOptions) -> ToolResult {
    let done = scale::run(options).map_err(CommandError::rejected)?;
    Ok((confirmation(options.json, done), EXIT_OK))
}

fn split_list_flags(values: &[String]) -> Vec<String> {
    values.iter().flat_map(|value| list::words_or_whole_input(value)).map(str::to_owned).collect()
}

fn run_tls(options: &tls::TlsOptions) -> ToolResult {
    Ok((tls::run(options).map_err(CommandError::cannot_run)?, EXIT_OK))
}

fn check_data_dir_exists(tool: &NodeCommand, path: &Path) -> Result<(), CommandError> {
    if path.is_dir() {
        return Ok(());
    }

    let alternative = if tool.is_local() { "" } else { "; for a remote node, use --server" };
    Err(CommandError::cannot_run(format!(
        "data directory {}: not found; run the command where the node was started, or specify its \
         directory with --data{alternative}",
        path.display()
    )))
}

/// A node on this host, which may be running or stopped.
#[derive(Clone, Copy)]
struct LocalNode<'a> {
    /// The data directory.
    path: &'a Path,
    /// The key service in the node's settings.
    kms: Option<&'a Kms>,
}

/// Where the requests of a node command go.
enum Target<'a> {
    Node(LocalNode<'a>),
    Cluster(Cluster<'a>),
}

impl Target<'_> {
    fn send(&self, request: &Request, sink: &mut dyn Sink) -> Result<Value, CommandError> {
        match self {
            Self::Node(node) => send_request(*node, request, sink),
            Self::Cluster(cluster) => cluster.send(request, sink),
        }
    }

    /// On a cluster, this uses the console's route, which every user may call.
    fn fetch_timeline(
        &self,
        request: &TimelineRequest,
    ) -> Result<TimelinePage, nacre_remote::Error> {
        if let Self::Cluster(Cluster(client)) = self {
            return nacre_remote::timeline::fetch_page(client, request);
        }

        let page = self.send(&Request::Timeline(Box::new(request.clone())), &mut Vec::new());
        page.and_then(|page| decode(&page))
            .map_err(|error| nacre_remote::Error::Request(error.text))
    }
}

fn run_local_command(tool: &NodeCommand, node: LocalNode<'_>, on_risk: OnRisk) -> ToolResult {
    let LocalNode { path, kms } = node;
    let is_about_backups = matches!(
        tool,
        NodeCommand::Verify { backup: Some(_), .. }
            | NodeCommand::Inspect { action: Some(InspectAction::Backups { .. }), .. }
    );
    if !is_about_backups {
        check_data_dir_exists(tool, path)?;
    }
    match tool {
        NodeCommand::Status { ready: true, .. } => check_readiness(path),
        NodeCommand::Status { json, ignore_settings, .. } => {
            show_local_status(node, *json, *ignore_settings, on_risk)
        }
        NodeCommand::Verify { backup, json, .. } => run_verify(node, backup.as_deref(), *json),
        NodeCommand::Cluster { action: ClusterAction::Recover, json, .. } => {
            let data = lock_directory(path)?;
            let done = recover::recover(data.path(), kms, clock::wall_ms())?;
            Ok((confirmation(*json, done), EXIT_OK))
        }
        NodeCommand::Cluster { action: ClusterAction::Reset, json, .. } => {
            let data = lock_directory(path)?;
            let reset = || reset::reset(data.path(), kms, clock::wall_ms());
            Ok((confirmation(*json, carry_over(data.path(), kms, reset)?), EXIT_OK))
        }
        _ => run_node_command(tool, &Target::Node(node), PUBLIC),
    }
}

fn run_verify(node: LocalNode<'_>, backup: Option<&Path>, as_json: bool) -> ToolResult {
    let LocalNode { path, kms } = node;
    let backup = backup.or_else(|| path.join(backup::MANIFEST).exists().then_some(path));

    let verify::Verification { text, json, exit } = match backup {
        Some(backup) => verify::verify_backup(backup, kms)?,
        None => {
            let data = lock_directory(path)?;
            verify::verify_data_dir(&data.path().join(DIR), kms)
        }
    };
    Ok((to_output(as_json, &json, || text), exit))
}

/// A script that changes a setting node by node waits for this command after each restart, so a
/// recent difference between the members is only a warning.
fn show_local_status(
    node: LocalNode<'_>,
    as_json: bool,
    ignore_settings: bool,
    on_risk: OnRisk,
) -> ToolResult {
    let (_, status) = collect_parts(&Target::Node(node), &Request::Status)?;
    let mut health = status::read_health(&status);
    let text = if as_json {
        format!("{status:#}\n")
    } else {
        status::text::format_node(&decode(&status)?, &health)
    };

    if on_risk != OnRisk::Refuse && !ignore_settings {
        for finding in health.findings.extract_if(.., |it| it.is(Check::RollingChange)) {
            note(&format!("warning: {}; complete the change on all nodes", finding.message));
        }
    }

    Ok((text, health.exit_code(ignore_settings)))
}

/// Never locks the directory, which would compete with a starting node. Every failure has the exit
/// code 1, because Docker reserves 2.
fn check_readiness(path: &Path) -> ToolResult {
    let stream = client::connect(path)
        .and_then(|stream| stream.ok_or_else(|| io::Error::other("no node is running")))
        .map_err(|error| CommandError::rejected(format!("{}: {error}", path.display())))?;
    let status = client::call(stream, &Request::Status, &mut Vec::new())
        .map_err(|error| CommandError::rejected(error.text))?;

    let health = status::read_health(&status);
    let status = decode(&status).map_err(|error| CommandError::rejected(error.text))?;
    let (verdict, text) = status::text::format_readiness(&status, &health);
    Ok((text, verdict.exit_code()))
}

/// Runs a command that consists of requests. `namespace` is the default one.
fn run_node_command(tool: &NodeCommand, target: &Target<'_>, namespace: &str) -> ToolResult {
    match tool {
        NodeCommand::Inspect { action: None, json, .. } => match target {
            Target::Node(node) => show_store_state(*node, *json),
            Target::Cluster(cluster) => show_store_states(cluster, *json),
        },
        NodeCommand::Inspect { action: Some(action), json, .. } => {
            show_inspection_list(target, action, *json)
        }
        NodeCommand::Trace { action, json, .. } => {
            show_trace(target, &Request::Trace(trace_target(action, namespace)), *json)
        }
        NodeCommand::Events { namespaces, kinds, stored, json, .. } if stored.has_period() => {
            let request = stored.to_request(split_list_flags(namespaces), split_list_flags(kinds));
            timeline::run(request, *json, &|request| target.fetch_timeline(request))
        }
        NodeCommand::Events { namespaces, kinds, after, json, .. } => {
            let (namespaces, kinds) = (split_list_flags(namespaces), kinds.clone());
            watch_events(target, EventSelection { namespaces, kinds, resume: after.clone() }, *json)
        }
        NodeCommand::Webhook { action, .. } => {
            webhook::run(action, |request| target.send(request, &mut Vec::new()))
        }
        NodeCommand::User { action, connection, json, .. } => {
            let file =
                connection.password_file.as_deref().filter(|_| matches!(target, Target::Node(_)));
            let text = user::run(action, file, *json, &|request| collect_parts(target, request))?;
            Ok((text, EXIT_OK))
        }
        NodeCommand::Cluster { action, json, .. } => run_cluster_command(action, target, *json),
        NodeCommand::Kubernetes { action: KubernetesAction::ConfirmDeletions, json, .. } => {
            send_write_request(target, &Request::ConfirmKubernetesDeletions, *json)
        }
        NodeCommand::Backup { directory, json, .. } => run_backup(target, directory, *json),
        NodeCommand::Status { .. } | NodeCommand::Verify { .. } => unreachable!("a local command"),
    }
}

fn run_cluster_command(action: &ClusterAction, target: &Target<'_>, as_json: bool) -> ToolResult {
    let change = match action.clone() {
        ClusterAction::Status => {
            let (_, status) = collect_parts(target, &Request::Status)?;
            let health = match target {
                Target::Node(_) => status::read_health(&status),
                Target::Cluster(cluster) => cluster.health()?,
            };
            let text = status::text::format_members(&decode(&status)?, &health);
            let value = json!({
                "verdict": health.verdict,
                "findings": health.findings,
                "members": status["members"],
                "invitations": status["store"]["invitations"],
            });
            return Ok((to_output(as_json, &value, || text), health.verdict.exit_code()));
        }
        ClusterAction::Add { address } => MemberChange::Add { address, replaces: None },
        ClusterAction::Replace { member, address } => {
            MemberChange::Add { address, replaces: Some(member) }
        }
        ClusterAction::Remove { address } => MemberChange::Remove { address },
        ClusterAction::TransferLeader { address } => MemberChange::TransferLeader { address },
        ClusterAction::UnblockLocks => {
            return send_write_request(target, &Request::UnblockLocks, as_json);
        }
        ClusterAction::Recover | ClusterAction::Reset => unreachable!("a local command"),
    };
    send_write_request(target, &Request::Member(change), as_json)
}

/// Locks the data directory, so that no node can change the files while they are read.
fn lock_directory(path: &Path) -> Result<LockedDirectory, CommandError> {
    LockedDirectory::open(path).map_err(|unusable| CommandError::cannot_run(unusable.0))
}

/// Sends a request to the node running on this data directory, or else serves it from the files.
fn send_request(
    LocalNode { path, kms }: LocalNode<'_>,
    request: &Request,
    sink: &mut dyn Sink,
) -> Result<Value, CommandError> {
    let connect_error = |error: std::io::Error| {
        let shown = path.display();
        CommandError::cannot_run(format!("failed to connect to the node on {shown}: {error}"))
    };
    if let Some(stream) = client::connect(path).map_err(connect_error)? {
        return client::call(stream, request, sink);
    }
    let data = lock_directory(path).map_err(|cause| {
        let text =
            format!("{}; the node is not responding, it may be starting or stopping", cause.text);
        CommandError { text, ..cause }
    })?;
    offline::handle(data.path(), kms, request, sink)
}

fn collect_parts(
    target: &Target<'_>,
    request: &Request,
) -> Result<(Vec<Value>, Value), CommandError> {
    let mut parts = Vec::new();
    let result = target.send(request, &mut parts)?;
    Ok((parts, result))
}

fn watch_events(target: &Target<'_>, selection: EventSelection, as_json: bool) -> ToolResult {
    if nacre_terminal::is_terminal() && !as_json {
        note("waiting for new events; nacre timeline shows the past ones");
    }

    let mut printer = events::EventPrinter::new(io::stdout(), as_json);
    let result = target.send(&Request::Events(selection), &mut printer);
    match result {
        Err(_) if printer.is_closed => Ok((String::new(), EXIT_OK)),
        result => result.map(|_| (String::new(), EXIT_OK)),
    }
}

/// Shows the store's state, as reported by the running node or read from a stopped node's files.
fn show_store_state(LocalNode { path, kms }: LocalNode<'_>, as_json: bool) -> ToolResult {
    let running = client::connect(path).ok().flatten();
    let Some(stream) = running else {
        let data = lock_directory(path)?;
        return Ok(inspect::inspect(&data.path().join(DIR), kms, as_json));
    };
    let store = client::call(stream, &Request::Store, &mut Vec::new())?;
    Ok((to_output(as_json, &store, || inspect::to_text(&store)), EXIT_OK))
}

fn show_store_states(cluster: &Cluster<'_>, as_json: bool) -> ToolResult {
    let (mut nodes, mut sections) = (Vec::new(), Vec::new());
    let mut verdict = Verdict::Yes;
    for (address, result) in cluster.send_to_all(&Request::Store)? {
        let (node, text) = match result {
            Ok(store) => (json!({ "address": address, "store": store }), inspect::to_text(&store)),
            Err(it) => {
                verdict = Verdict::Unknown;
                (
                    json!({ "address": address, "error": it.text }),
                    format!("UNREACHABLE: {}\n", it.text),
                )
            }
        };
        nodes.push(node);
        sections.push(if address.is_empty() { text } else { format!("{address}:\n{text}") });
    }
    Ok((
        to_output(as_json, &json!({ "nodes": nodes }), || sections.join("\n")),
        verdict.exit_code(),
    ))
}

fn show_inspection_list(target: &Target<'_>, action: &InspectAction, as_json: bool) -> ToolResult {
    match action {
        InspectAction::Services(options) => {
            show_counted_list::<ListedService>(target, options, as_json)
        }
        InspectAction::Configs(options) => {
            show_counted_list::<ListedConfig>(target, options, as_json)
        }
        InspectAction::Clients(options) => {
            let request = to_list_request(options);
            let listing = match target {
                Target::Node(_) => list_on_node(target, &Request::Clients(request))?,
                Target::Cluster(cluster) => cluster.list_clients(&request)?,
            };
            show_listing(&listing, options, true, as_json)
        }
        InspectAction::Backups { directory } => {
            let rows = backup::list_backups(directory)?;
            let all = json!({ "backups": rows });
            Ok((to_output(as_json, &all, || backup::format_table(&rows)), EXIT_OK))
        }
    }
}

fn show_counted_list<R: CountedRow>(
    target: &Target<'_>,
    options: &ListOptions,
    as_json: bool,
) -> ToolResult {
    let request = to_list_request(options);
    let listing = match target {
        Target::Node(_) => list_on_node::<R>(target, &R::list_request(request))?,
        Target::Cluster(cluster) => cluster.list_with_counts::<R>(&request)?,
    };
    show_listing(&listing, options, matches!(target, Target::Node(_)), as_json)
}

fn list_on_node<R: ListRow>(
    target: &Target<'_>,
    request: &Request,
) -> Result<Listing<R>, CommandError> {
    let (parts, done) = collect_parts(target, request)?;
    Listing::decode(&parts, &done)
}

/// With `explains_namespace`, an empty table is followed by a hint about that option.
fn show_listing<R: ListRow>(
    listing: &Listing<R>,
    options: &ListOptions,
    explains_namespace: bool,
    as_json: bool,
) -> ToolResult {
    let mut text = to_output(as_json, &listing.to_json(), || listing.to_text());
    if let Some(id) = options.namespace.as_ref().filter(|_| listing.rows.is_empty() && !as_json) {
        note(&format!("searched namespace {id}; omit -n to list all namespaces"));
        if explains_namespace {
            text += "--namespace takes an ID; see `nacre namespace list`\n";
        }
    }

    let verdict = if listing.end.gaps.is_empty() { Verdict::Yes } else { Verdict::Unknown };
    Ok((text, verdict.exit_code()))
}

fn show_trace(target: &Target<'_>, request: &Request, as_json: bool) -> ToolResult {
    let trace = match target {
        Target::Node(_) => {
            let (parts, done) = collect_parts(target, request)?;
            Trace::decode(&parts, &done)?
        }
        Target::Cluster(cluster) => cluster.trace(request)?,
    };

    let verdict = if !trace.summary.gaps.is_empty() {
        Verdict::Unknown
    } else if trace.summary.exists {
        Verdict::Yes
    } else {
        Verdict::No
    };
    Ok((to_output(as_json, &to_json(&trace), || trace.to_text()), verdict.exit_code()))
}

fn send_write_request(target: &Target<'_>, request: &Request, as_json: bool) -> ToolResult {
    let (_, result) = collect_parts(target, request)?;
    let Confirmation { done, .. } = decode(&result)?;
    Ok((confirmation(as_json, format!("{done}\n")), EXIT_OK))
}

fn to_list_request(rows: &ListOptions) -> ListRequest {
    let ListOptions { namespace, name, limit, from } = rows.clone();
    ListRequest { namespace, name, limit, from }
}

fn trace_target(action: &TraceAction, default_namespace: &str) -> TraceTarget {
    let or_default = |id: Option<String>| id.unwrap_or_else(|| default_namespace.to_owned());
    match action.clone() {
        TraceAction::Service { name, group, namespace } => {
            TraceTarget::Service { namespace: or_default(namespace), group, name }
        }
        TraceAction::Config { data_id, group, namespace } => {
            TraceTarget::Config { namespace: or_default(namespace), group, data_id }
        }
    }
}

fn run_backup(target: &Target<'_>, directory: &Path, as_json: bool) -> ToolResult {
    let (mut writer, database) = match target {
        Target::Node(LocalNode { path, .. }) => {
            (backup::BackupWriter::for_node(path, directory)?, database_marker::read(path))
        }
        Target::Cluster(_) => (backup::BackupWriter::new(directory, None)?, None),
    };
    let done = target.send(&Request::Backup, &mut writer)?;
    let manifest = writer.finish(&done, clock::wall_ms(), database)?;
    let value = serde_json::to_value(&manifest).unwrap_or_default();
    Ok((
        to_output(as_json, &value, || backup::summary_text(&manifest, directory)),
        manifest.exit_code(),
    ))
}

fn run_restore(
    backup: &Path,
    path: &Path,
    options: restore::RestoreOptions<'_>,
    as_json: bool,
) -> ToolResult {
    let (manifest, key) = restore::verify(backup, options.kms)?;
    let data = lock_directory(path)?;
    let kms = options.kms;
    let restore = || restore::restore(backup, (&manifest, key), data.path(), options);
    Ok((confirmation(as_json, carry_over(data.path(), kms, restore)?), EXIT_OK))
}

/// Suppresses the messages of panics caused by corrupt files, which the file check reports itself.
fn silence_file_check_panics() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if check::file_being_checked().is_none() {
            previous_hook(panic);
        }
    }));
}
