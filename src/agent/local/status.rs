//! Status, readiness and metrics. None of them contains the content of a config.

use crate::context::{Context, FileState};
use crate::registration::is_registered;
use serde_json::{Value, json};

/// Whether all files and data are available and all health checks pass; needs no reachable server.
pub fn is_ready(context: &Context) -> bool {
    let (local, store) = (&context.settings.local, &context.store);
    *context.is_active.borrow()
        && !context.files.borrow().contains(&FileState::Pending)
        && context.registrations.iter().all(|it| *it.desired.borrow() == Some(true))
        && local.configs.iter().all(|key| store.configs[key].borrow().is_some())
        && local.services.iter().all(|key| store.services[key].borrow().is_some())
}

pub fn status_json(context: &Context) -> Value {
    let settings = &context.settings;
    let services = settings.services.iter().enumerate().map(|(index, service)| {
        json!({
            "service": service.key.to_string(),
            "port": service.instance.port,
            "healthy": *context.registrations[index].desired.borrow() == Some(true),
            "registered": is_registered(context, index),
        })
    });
    let files = settings.files.iter().zip(context.files.borrow().clone()).map(|(file, state)| {
        let state = match state {
            FileState::Pending => "pending",
            FileState::Cached => "cached",
            FileState::Stale => "stale",
            FileState::Current => "current",
        };
        json!({"path": file.path.display().to_string(), "state": state})
    });
    let problems = context.report.problems().into_iter().map(|(component, subject, error)| {
        json!({"component": component.name(), "subject": subject, "error": error})
    });
    json!({
        "ready": is_ready(context),
        "server": context.client.address(),
        "live": context.store.are_all_watches_live(),
        "age_seconds": context.store.age_seconds(),
        "services": Value::from_iter(services),
        "files": Value::from_iter(files),
        "problems": Value::from_iter(problems),
    })
}

pub fn render_metrics(context: &Context) -> String {
    let registered = (0..context.registrations.len()).filter(|at| is_registered(context, *at));
    let age = context.store.age_seconds().map_or(-1, |seconds| seconds as i64);
    context.report.render_metrics(&[
        ("ready", "Whether the agent is ready", is_ready(context).into()),
        ("connected", "Whether a server is connected", context.client.address().is_some().into()),
        ("registered_instances", "Registered instances", registered.count() as i64),
        ("data_age_seconds", "Time since all watches were live; -1 if they never were", age),
    ])
}
