//! The console routes that Nacos lacks. Routes that require only authentication return totals, or
//! filter their results by the user's permissions.

use super::instance_edits::edit_instances;
use super::{
    charts, client_problems, clients, explain, instance_health, locks, me, node_alerts,
    rate_limits, remote_commands, service_problems, service_watch, verdict,
};
use crate::naming::catalog;
use nacre_api::http_api::operation::prelude::*;
use nacre_messages::requests::{
    EditInstances, ExplainConfig, ExplainService, GetClient, GetInstanceHealth, GetMetricsHistory,
    GetSession, GetVerdict, GetVerdictDetails, ListAlerts, ListClientProblems, ListClients,
    ListLimits, ListLocks, ListServices, ListTroubledServices, RemoveConnectionLimit,
    RemoveRateLimit, RunCommand, SetClientEnabled, SetConnectionLimit, SetRateLimit, WatchService,
};

pub static OPERATIONS: &[Operation] = &[
    handler!(GetSession => me::describe_user)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(ListAlerts => |api, input, _| node_alerts::local_alerts(api, input))
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(GetVerdict => |api, _, _| verdict::get_summary(api).await)
        .public()
        .access(&[NO_PERMISSION]),
    handler!(GetVerdictDetails => |api, input, _| verdict::get_details(api, input).await)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(GetInstanceHealth => instance_health::get_health_page)
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(GetMetricsHistory => |api, _, _| charts::get_history(api))
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(WatchService => service_watch::wait_for_change)
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(ListLocks => locks::list_locks)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(ListTroubledServices => service_problems::list_problems)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(ListClientProblems => client_problems::list_problems)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    config!(ExplainConfig => explain::config::explain)
        .exceeds_target()
        .reads_configs()
        .search()
        .access(&[READ_CONSOLE]),
    naming!(ExplainService => explain::service::explain)
        .exceeds_target()
        .search()
        .access(&[READ_CONSOLE]),
    // The handler authorizes each command, and the node that runs it audits it.
    handler!(RunCommand => remote_commands::run)
        .authenticated()
        .on("console/nodes")
        .effect(AuditEffect::MaybeDurable)
        .essential()
        .format(ReplyFormat::Zip)
        .access(&[WRITE_CONSOLE]),
    naming!(ListServices => catalog::get_readable_services)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(EditInstances => edit_instances).exceeds_target().access(&[WRITE_CONSOLE]),
    handler!(ListClients => clients::list_clients)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(GetClient => clients::get_client)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(SetClientEnabled => clients::set_instances_enabled)
        .target(AuthTarget::Config)
        .authenticated()
        .exceeds_target()
        .access(&[WRITE_CONSOLE]),
    handler!(ListLimits => |api, _, _| rate_limits::list_rules(api).await)
        .or_on_call()
        .on("/v3/console/nacre/limits")
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(SetRateLimit => rate_limits::set_rate_limit)
        .on("/v3/console/nacre/limits")
        .exceeds_target()
        .access(&[WRITE_CONSOLE]),
    handler!(RemoveRateLimit => rate_limits::remove_rate_limit)
        .on("/v3/console/nacre/limits")
        .exceeds_target()
        .access(&[WRITE_CONSOLE]),
    handler!(SetConnectionLimit => rate_limits::set_connection_limit)
        .on("/v3/console/nacre/limits")
        .exceeds_target()
        .access(&[WRITE_CONSOLE]),
    handler!(RemoveConnectionLimit => |api, _, _| rate_limits::remove_connection_limit(api).await)
        .on("/v3/console/nacre/limits")
        .exceeds_target()
        .access(&[WRITE_CONSOLE]),
];
