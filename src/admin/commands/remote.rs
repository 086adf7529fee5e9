//! Serves the administration requests that arrive over HTTP.

use super::audit;
use super::backup::{self, Sealer};
use super::handler::AdminHandler;
use super::socket::ADMIN_CLIENTS_MAX;
use super::wire::{CommandError, CommandResult, Request, ResponseLine, ResponseWriter, UserChange};
use bytes::Bytes;
use futures_channel::mpsc::{Sender, UnboundedReceiver};
use futures_lite::{StreamExt, future};
use nacre_control::admin_channel::AdminCall;
use nacre_node::audit::scope;
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor;
use serde_json::Value;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;

/// Handles calls until `shutdown` resolves. They have their own limit, so that remote
/// administrators cannot lock out the local one.
pub async fn serve(
    mut calls: UnboundedReceiver<AdminCall>,
    handler: AdminHandler,
    shutdown: impl Future,
) {
    let running = Rc::new(());
    let mut shutdown = pin!(async {
        shutdown.await;
        None
    });

    while let Some(call) = future::or(shutdown.as_mut(), calls.next()).await {
        let permit = (Rc::strong_count(&running) <= ADMIN_CLIENTS_MAX).then(|| running.clone());
        executor::spawn(respond(handler.clone(), call, permit)).detach();
    }
}

async fn respond(handler: AdminHandler, call: AdminCall, permit: Option<Rc<()>>) {
    let AdminCall { request, caller, response } = call;
    let user = caller.as_ref().map(|caller| caller.user.clone());
    let audited = caller.and_then(|caller| audit::start_remote_record(&request, caller));
    let mut out = ChannelWriter(response);

    let metrics = &handler.context.core_metrics;
    let result = if permit.is_some() {
        metrics.inc(Counter::OperatorQuestions);
        scope(audited.clone(), pin!(handle(&handler, request, user.as_deref(), &mut out))).await
    } else {
        metrics.inc(Counter::LimitOperators);
        Err(CommandError::cannot_run(format!(
            "the limit of {ADMIN_CLIENTS_MAX} concurrent admin requests is reached; try again"
        )))
    };
    audited.inspect(|audited| audited.finish(if result.is_ok() { 200 } else { 400 }));

    // An error means that the client has disconnected.
    let _ = out.write_line(&result.map_or_else(ResponseLine::Refused, ResponseLine::Done)).await;
}

async fn handle(
    handler: &AdminHandler,
    request: Request,
    user: Option<&str>,
    out: &mut ChannelWriter,
) -> CommandResult {
    match request {
        Request::User(UserChange::Admin { .. }) => Err(CommandError::cannot_run(
            "the first administrator is created on a node's host, with --data",
        )),
        Request::User(change) => handler.change_user(&change, user).await,
        Request::Backup => {
            let data = handler.context.settings.data.clone();
            let key_service = handler.raft_group()?.key_service();
            let read_origin = move || backup::Origin::read(&data, key_service);
            let origin = executor::run_blocking(read_origin).await?;
            handler.handle(request, &mut Sealer::new(origin, out)).await
        }
        request => handler.handle(request, out).await,
    }
}

struct ChannelWriter(Sender<Bytes>);

impl ChannelWriter {
    async fn write_line(&mut self, line: &ResponseLine) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        self.write(bytes.into()).await
    }

    async fn write(&mut self, bytes: Bytes) -> io::Result<()> {
        let ready = poll_fn(|cx| self.0.poll_ready(cx)).await;
        ready.and_then(|()| self.0.start_send(bytes)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl ResponseWriter for ChannelWriter {
    async fn write_part(&mut self, part: Value) -> io::Result<()> {
        self.write_line(&ResponseLine::Part(part)).await
    }

    async fn write_bytes(&mut self, bytes: Bytes) -> io::Result<()> {
        self.write_line(&ResponseLine::Bytes(bytes.len())).await?;
        self.write(bytes).await
    }
}
