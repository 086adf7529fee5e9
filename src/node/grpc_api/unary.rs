//! Translates unary payloads into messages for the shard. Rejections that do not depend on the
//! connection (`grpc-protocol.md` 4) are returned immediately.

use super::audit::is_durable_write;
use nacre_auth::authenticator::{AuthorizeError, ObservedUser};
use nacre_auth::credentials::OwnedCredentials;
use nacre_auth::ext_authz::AuthzCheck;
use nacre_auth::token::Claims;
use nacre_auth::{Authenticator, Credentials};
use nacre_proto::code::Code;
use nacre_proto::payload::PayloadView;
use nacre_proto::request::{Kind, Module as RequestModule, Request};
use nacre_runtime::heap::{self, RequestMemoryError};
use nacre_shards::auth::Denial;
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_shards::home::requests;
use nacre_shards::key::ConnKey;
use nacre_shards::message::Message;
use nacre_shards::message::body::Body;
use nacre_shards::response;
use nacre_shards::time::Now;
use std::net::IpAddr;
use std::rc::Rc;

#[derive(Debug)]
pub enum UnaryOutcome<'a> {
    Message(Message<'a>),
    /// A request that creates a subscription or registers ephemeral instances. The shard must first
    /// be sent the connection's authenticated user; see [`identity_message`].
    MessageWithUser(SubscribingUser, Message<'a>),
    Response(Body),
    /// A password thread must verify these credentials; then the payload is translated again.
    NeedsPasswordCheck(OwnedCredentials),
    /// The policy service must decide these checks, and the payload is then translated again.
    NeedsPolicyCheck(Vec<Option<AuthzCheck>>),
    /// A request of the AI registry, handled by a task.
    Ai,
    /// The message is not a valid payload; the gRPC call fails with this text.
    Malformed(String),
}

impl UnaryOutcome<'_> {
    /// Why the request, or a part of it, is denied.
    pub fn denial(&self) -> Option<Denial> {
        match self {
            Self::Message(Message::Denied { denial, .. }) => Some(*denial),
            Self::MessageWithUser(user, _) if user.is_partly_denied => Some(Denial::Forbidden),
            _ => None,
        }
    }
}

#[derive(Debug)]
pub struct SubscribingUser {
    pub claims: Rc<Claims>,
    /// Whether configs that the user may not read were removed from a batch listen.
    pub is_partly_denied: bool,
}

#[derive(Debug, Clone, Copy)]
pub enum AuthGate<'g> {
    /// The authenticator authorizes a request from this address.
    Authenticator(&'g Authenticator, IpAddr, Now),
    /// The authenticator authorizes, given these decisions of the external policy service.
    PolicyChecked(&'g Authenticator, IpAddr, Now, &'g [bool]),
    /// The observe mode has identified the user. The policy service may have decided, too.
    Observed(&'g Authenticator, &'g ObservedUser, Option<&'g [bool]>),
    /// The request is already denied: the password is wrong or could not be verified.
    Denied(Denial),
}

impl<'g> AuthGate<'g> {
    /// The gate for the result of `observe::identify`.
    pub fn observed(
        self,
        authenticator: &'g Authenticator,
        user: Option<&'g ObservedUser>,
    ) -> Self {
        match (user, self) {
            (None, _) => self,
            (Some(user), Self::PolicyChecked(.., decisions)) => {
                Self::Observed(authenticator, user, Some(decisions))
            }
            (Some(user), _) => Self::Observed(authenticator, user, None),
        }
    }

    fn authenticate(self, view: &PayloadView<'_>) -> Result<(), AuthorizeError> {
        match self {
            AuthGate::Authenticator(authenticator, from, now)
            | AuthGate::PolicyChecked(authenticator, from, now, _) => {
                authenticator.authenticate(view.headers(), from, now)
            }
            AuthGate::Observed(..) => Ok(()),
            AuthGate::Denied(denial) => Err(denial.into()),
        }
    }

    fn authorize(
        self,
        view: &PayloadView<'_>,
        request: &mut Request<'_>,
    ) -> Result<Option<Rc<Claims>>, AuthorizeError> {
        match self {
            AuthGate::Authenticator(authenticator, from, now) => {
                authenticator.authorize(view.headers(), request, from, now, None)
            }
            AuthGate::PolicyChecked(authenticator, from, now, decisions) => {
                authenticator.authorize(view.headers(), request, from, now, Some(decisions))
            }
            AuthGate::Observed(authenticator, user, decisions) => {
                authenticator.authorize_observed(user, request, decisions)
            }
            AuthGate::Denied(denial) => Err(denial.into()),
        }
    }
}

/// Translates the bytes of one unary message. `started` is false until the node serves clients.
/// `on_user` is called if the request is authenticated and permitted.
pub fn translate<'a>(
    conn: ConnKey,
    stream: u32,
    started: bool,
    mode: FunctionMode,
    gate: AuthGate<'_>,
    bytes: &'a [u8],
    on_user: &dyn Fn(&Claims),
) -> (Kind, UnaryOutcome<'a>) {
    let view = match PayloadView::decode(bytes) {
        Ok(view) => view,
        Err(error) => return (Kind::Unknown, UnaryOutcome::Malformed(error.to_string())),
    };
    let kind = Kind::from_type_name(view.kind);
    let unary = match kind {
        Kind::ClusterOnly => UnaryOutcome::Response(response::naming::error(
            Code::BadGateway.number(),
            &format!(" invoke {} from sdk is forbidden", view.kind),
        )),
        _ if !started => UnaryOutcome::Response(response::naming::error(
            Code::InvalidServerStatus.number(),
            "Server is starting,please try later.",
        )),
        Kind::Ai => UnaryOutcome::Ai,
        Kind::ServerCheck => UnaryOutcome::Message(Message::ServerCheck { conn, stream }),
        Kind::ConnectionSetup | Kind::Response | Kind::NoHandler | Kind::Unknown => {
            UnaryOutcome::Response(response::naming::error(
                Code::NoHandler.number(),
                "RequestHandler Not Found",
            ))
        }
        _ => match disabled_module(mode, kind) {
            Some(module) => UnaryOutcome::Response(response::naming::error(
                Code::NoHandler.number(),
                &format!("RequestHandler Not Found: {}", module.disabled_message()),
            )),
            None if view.body.len() > heap::UNCHECKED_BYTES => {
                translate_large_request(conn, stream, kind, gate, &view, on_user)
            }
            None => translate_request(conn, stream, kind, gate, &view, on_user),
        },
    };
    (kind, unary)
}

fn disabled_module(mode: FunctionMode, kind: Kind) -> Option<Module> {
    let module = match kind.module() {
        RequestModule::Naming => Module::Naming,
        RequestModule::Config => Module::Config,
        RequestModule::Internal => return None,
    };
    (!mode.serves(module)).then_some(module)
}

/// Handles a request whose parsed form may be large: authenticates it first, and reserves memory.
#[cold]
fn translate_large_request<'a>(
    conn: ConnKey,
    stream: u32,
    kind: Kind,
    gate: AuthGate<'_>,
    view: &PayloadView<'a>,
    on_user: &dyn Fn(&Claims),
) -> UnaryOutcome<'a> {
    if let Err(error) = gate.authenticate(view) {
        return handle_auth_error(conn, stream, kind, view, error);
    }
    let (code, error) = match heap::reserve_for_parsing(kind.max_parse_allocation(view.body)) {
        Ok(_reservation) => return translate_request(conn, stream, kind, gate, view, on_user),
        Err(error @ RequestMemoryError::Busy) => (Code::OverThreshold, error),
        Err(error @ RequestMemoryError::TooLarge) => (Code::InvalidParam, error),
    };
    UnaryOutcome::Response(response::naming::typed_error(kind, code.number(), &error.to_string()))
}

/// Translates a supported request. As in Nacos, the body is parsed before authorization.
fn translate_request<'a>(
    conn: ConnKey,
    stream: u32,
    kind: Kind,
    gate: AuthGate<'_>,
    view: &PayloadView<'a>,
    on_user: &dyn Fn(&Claims),
) -> UnaryOutcome<'a> {
    let mut request = Request::parse(kind, view.body).map_err(|error| error.to_string());
    let (mut principal, mut author) = (None, None);
    if let Ok(Some(request)) = &mut request {
        let listened = listened_count(request);
        match gate.authorize(view, request) {
            Ok(claims) => {
                if let Some(claims) = &claims {
                    on_user(claims);
                }

                let needs_user = kind == Kind::ServiceList || is_durable_write(request);
                if let Some(claims) = claims.as_ref().filter(|_| needs_user) {
                    author = Some(claims.user.name.clone());
                }
                let is_partly_denied = listened_count(request) < listened;
                principal = claims
                    .filter(|_| is_registration(kind) || requests::creates_subscription(request))
                    .map(|claims| SubscribingUser { claims, is_partly_denied });
            }
            Err(undecided) => return handle_auth_error(conn, stream, kind, view, undecided),
        }
    }
    let (app, tag) = (view.header("app"), view.header("Vipserver-Tag"));
    let call = Message::Call { conn, stream, app, tag, author, request };
    match principal {
        Some(principal) => UnaryOutcome::MessageWithUser(principal, call),
        None => UnaryOutcome::Message(call),
    }
}

fn listened_count(request: &Request<'_>) -> usize {
    let Request::ConfigBatchListen(listen) = request else { return 0 };
    listen.contexts.as_ref().map_or(0, Vec::len)
}

fn is_registration(kind: Kind) -> bool {
    matches!(kind, Kind::Instance | Kind::BatchInstance)
}

pub fn identity_message(conn: ConnKey, kind: Kind, claims: &Claims) -> Message<'_> {
    let user = &claims.user;
    if is_registration(kind) {
        Message::PublisherIdentity { conn, user }
    } else {
        Message::SubscriberIdentity { conn, user }
    }
}

fn handle_auth_error<'a>(
    conn: ConnKey,
    stream: u32,
    kind: Kind,
    view: &PayloadView<'_>,
    error: AuthorizeError,
) -> UnaryOutcome<'a> {
    match error {
        AuthorizeError::Denied(denial) => {
            UnaryOutcome::Message(Message::Denied { conn, stream, kind, denial })
        }
        AuthorizeError::NeedsPolicyCheck(checks) => UnaryOutcome::NeedsPolicyCheck(checks),
        AuthorizeError::NeedsPasswordCheck => {
            let mut credentials = Credentials::default();
            view.headers().for_each(|(name, value)| credentials.add(name, value));
            UnaryOutcome::NeedsPasswordCheck(credentials.to_owned_credentials())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_proto::payload::encode_head;
    use nacre_shards::key::{Core, Home};

    /// An auth gate that denies everything; the tested requests are handled before authorization.
    const DENY_ALL: AuthGate<'static> = AuthGate::Denied(Denial::Forbidden);
    const CONN: ConnKey = ConnKey { home: Home(Core(0)), slot: 7, generation: 1 };

    fn encode_payload(kind: &str, body: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode_head(kind, "192.0.2.2", body.len(), &mut bytes);
        bytes.extend_from_slice(body.as_bytes());
        bytes
    }

    fn rejection_for(kind: &str, started: bool) -> Option<(i32, String)> {
        match translate(
            CONN,
            1,
            started,
            FunctionMode::All,
            DENY_ALL,
            &encode_payload(kind, "{}"),
            &|_| (),
        )
        .1
        {
            UnaryOutcome::Response(body) => {
                assert_eq!(body.kind, "ErrorResponse");
                let json = body.json.chunks().concat();
                Some((body.error_code, String::from_utf8(json).expect("JSON is UTF-8")))
            }
            _ => None,
        }
    }

    /// Cluster-only request types are rejected even during startup (`grpc-protocol.md` 4).
    #[test]
    fn cluster_only_and_unknown_request_types_are_rejected() {
        let (code, text) =
            rejection_for("DistroDataRequest", false).expect("a cluster-only rejection");
        assert_eq!(code, 502);
        assert!(text.contains(" invoke DistroDataRequest from sdk is forbidden"), "{text}");
        for kind in ["NoSuchRequest", "", "LockNotificationRequest", "HealthCheckResponse"] {
            let (code, text) = rejection_for(kind, true).expect("a no-handler rejection");
            assert_eq!(code, 302, "{kind}");
            assert!(text.contains("RequestHandler Not Found"), "{text}");
        }
    }

    #[test]
    fn starting_server_rejects_all_client_requests() {
        for kind in ["ServerCheckRequest", "HealthCheckRequest", "InstanceRequest", "NoSuch"] {
            let (code, text) = rejection_for(kind, false).expect("a rejection during startup");
            assert_eq!(code, 300, "{kind}");
            assert!(text.contains("Server is starting,please try later."), "{text}");
        }
    }

    #[test]
    fn started_server_forwards_calls_to_the_shard() {
        let bytes = encode_payload("ServerCheckRequest", "not even JSON");
        let (kind, unary) = translate(CONN, 3, true, FunctionMode::All, DENY_ALL, &bytes, &|_| ());
        assert_eq!(kind, Kind::ServerCheck);
        assert!(matches!(unary, UnaryOutcome::Message(Message::ServerCheck { stream: 3, .. })));
        let bytes = encode_payload("InstanceRequest", "{\"type\":");
        let (_, unary) = translate(CONN, 5, true, FunctionMode::All, DENY_ALL, &bytes, &|_| ());
        assert!(matches!(unary, UnaryOutcome::Message(Message::Call { request: Err(_), .. })));
    }

    #[test]
    fn malformed_payload_fails_the_call() {
        let (_, unary) =
            translate(CONN, 1, true, FunctionMode::All, DENY_ALL, &[0xff, 0xff, 0xff], &|_| ());
        assert!(matches!(unary, UnaryOutcome::Malformed(_)));
    }
}
