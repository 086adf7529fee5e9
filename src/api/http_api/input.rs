//! The parameters of one request, interpreted as in Nacos (`http-api.md` 1.6).
//!
//! Blank parameters count as absent, because real clients also send unset parameters.

use super::origin_check::CONSOLE_HEADER;
use super::request::CLIENT_VERSION;
use super::route::{Route, Version};
use nacre_auth::Credentials;
use nacre_auth::ext_authz::NamespaceAccess;
use nacre_auth::token::Claims;
use nacre_messages::requests::form::{self, ParameterError};
use nacre_messages::requests::{PageParams, Parameters};
use nacre_node::jobs::Tenant;
use nacre_proto::code::Code;
use nacre_proto::open_api;
use nacre_proto::quirks::is_sdk;
use nacre_proto::text::Pairs;
use nacre_shards::key::PUBLIC;
use nacre_shards::message::call::{RawAddress, RawName};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::problems::Client;
use nacre_transport::http1::form::{Form, MultipartPart};
use nacre_transport::http1::header::HeaderMap;
use nacre_transport::http1::{DeadlineExtension, Method};
use serde::de::DeserializeOwned;
use std::cell::Cell;
use std::fmt::Display;
use std::net::IpAddr;
use std::rc::Rc;

#[derive(Debug)]
pub struct Input<'a> {
    pub form: Form<'a>,
    pub files: Vec<MultipartPart>,
    /// The raw body, without a byte-order mark.
    pub body: &'a [u8],
    pub version: Version,
    /// The request path, not decoded.
    pub path: &'a str,
    /// Lets the handler extend the deadline of the response.
    pub deadline: Option<&'a DeadlineExtension>,
    /// The client's address, as reported by trusted proxies.
    pub source: IpAddr,
    /// `User-Agent`, or `Client-Version` if that is missing.
    pub agent: &'a str,
    /// The server's address that the client connected to.
    pub local: std::net::SocketAddr,
    pub accept: Option<&'a str>,
    pub method: Method,
    pub headers: &'a HeaderMap,
    pub forwarded: bool,
    /// The authenticated user, if the route requires one.
    pub claims: Option<Rc<Claims>>,
    /// Namespaces allowed by the policy service, for operations that span more than one resource.
    pub namespace_access: NamespaceAccess,
    pub(super) route: &'static Route,
    /// Whether each parameter that is read is logged. A test compares that with the declarations.
    pub(super) logs_reads: Cell<bool>,
}

impl Input<'_> {
    /// Whether a Nacos SDK sent the request. The config clients of Java 1.x and C++ identify
    /// themselves only with `Client-Version`.
    pub fn is_from_sdk(&self) -> bool {
        is_sdk(self.agent) || self.headers.contains_key(&CLIENT_VERSION)
    }

    /// Whether the request is for a route of the console's API.
    pub fn is_for_console(&self) -> bool {
        self.path.contains("/v3/console/")
    }

    /// Whether a denial names the missing permission: for the console, the command line, and routes
    /// that Nacos lacks. Other clients may compare the text with that of Nacos.
    pub fn wants_explained_denials(&self) -> bool {
        self.headers.contains_key(CONSOLE_HEADER)
            || self.agent == "nacre-cli"
            || self.path.contains("/v3/console/nacre/")
    }

    /// Collects credentials from headers and parameters. A parameter overrides a same-named header.
    pub fn credentials(&self) -> Credentials<'_> {
        let mut credentials = Credentials::default();
        for (name, value) in self.headers {
            credentials.add(name.as_str(), value.to_str().unwrap_or_default());
        }
        self.form.iter().for_each(|(name, value)| credentials.add(name, value));
        credentials
    }

    pub fn json_body<T: DeserializeOwned>(&self) -> Result<T, CallError> {
        let invalid = |reason: &dyn Display| {
            let text = format!("the body is not a JSON object: {reason}");
            CallError::new(ErrorKind::Invalid, Code::ParameterMissing, text)
        };
        // Require an object: serde would also read a struct from an array, which no client intends.
        if !self.body.trim_ascii_start().starts_with(b"{") {
            return Err(invalid(&"it does not start with {"));
        }
        serde_json::from_slice(self.body).map_err(|error| invalid(&error))
    }

    /// The tenant that the request's jobs are charged to.
    pub fn tenant(&self) -> Tenant {
        let user = self.claims.as_ref().map_or("", |claims| &claims.user.name);
        let namespace = ["namespaceId", "tenant", "namespace"].iter().find_map(|it| self.peek(it));
        Tenant::new(user, namespace.unwrap_or_default())
    }

    pub fn file(&self, name: &str) -> Option<&MultipartPart> {
        self.files.iter().find(|part| part.name == name)
    }

    pub fn is_direct_loopback(&self) -> bool {
        self.source.is_loopback() && !self.forwarded
    }

    /// Called when the checks that all routes share are done, and the handler starts.
    pub(super) fn start_logging_reads(&self) {
        self.logs_reads.set(tracing::enabled!(target: "nacre::parameters", tracing::Level::TRACE));
    }

    #[cold]
    fn log_read(&self, parameter: &str) {
        let (method, route) = (&self.method, self.route.path);
        tracing::trace!(target: "nacre::parameters", %method, route, parameter, "read a parameter");
    }

    /// Like [`Self::get`], for a parameter that every route accepts, and none has to declare.
    fn peek(&self, name: &str) -> Option<&str> {
        self.form.get(name).filter(|value| !value.trim().is_empty())
    }

    /// The first value of a parameter, even if it is blank.
    pub fn verbatim(&self, name: &str) -> Option<&str> {
        if self.logs_reads.get() {
            self.log_read(name);
        }
        self.form.get(name)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.verbatim(name).filter(|value| !value.trim().is_empty())
    }

    /// Parses a struct of parameters. Each has the value that [`Self::get`] returns, and so the one
    /// that the request was authorized and audited for.
    pub fn parameters<T: Parameters>(&self) -> Result<T, CallError> {
        T::parse(&|name| self.verbatim(name)).map_err(|error| self.rejection(error))
    }

    fn rejection(&self, error: ParameterError) -> CallError {
        match error {
            ParameterError::Missing(name) => missing_param(name, self.version),
            ParameterError::Invalid(text) => CallError::invalid(text),
        }
    }

    /// The sender, as reports about clients name it.
    pub fn client(&self) -> Client<&str> {
        let app = self.header("client-appname").ok().flatten().or_else(|| self.peek("app"));
        let user = self.claims.as_ref().map_or("", |claims| &claims.user.name);
        Client { app: app.unwrap_or_default(), user, ..Client::at(self.source) }
    }

    pub fn get_or_alias(&self, name: &str, alias: &str) -> Option<&str> {
        self.get(name).or_else(|| self.get(alias))
    }

    /// The namespace in the first of these parameters that is not blank. If only blank ones were
    /// sent, that is `public`; `None` if none was sent.
    pub fn namespace(&self, names: &[&str]) -> Option<&str> {
        let named = names.iter().find_map(|name| self.get(name)).map(str::trim);
        let is_sent = || names.iter().any(|name| self.form.get(name).is_some());
        named.or_else(|| is_sent().then_some(PUBLIC))
    }

    /// The namespace that a clone writes to.
    pub fn clone_target(&self) -> Option<&str> {
        let target = self.namespace(&["targetNamespaceId"]);
        target.or_else(|| self.namespace(&["namespaceId", "tenant"]))
    }

    pub fn string(&self, name: &str) -> String {
        self.get(name).unwrap_or_default().to_owned()
    }

    pub fn header(&self, name: &str) -> Result<Option<&str>, CallError> {
        let Some(value) = self.headers.get(name) else { return Ok(None) };
        let text = value.to_str();
        let text =
            text.map_err(|_| CallError::invalid(format!("header {name} is not valid text")))?;
        Ok(Some(text).filter(|text| !text.trim().is_empty()))
    }

    pub fn required(&self, name: &str) -> Result<&str, CallError> {
        self.get(name).ok_or_else(|| missing_param(name, self.version))
    }

    pub fn integer(&self, name: &str, default: i64) -> Result<i64, CallError> {
        self.get(name).map_or(Ok(default), |text| parse_int(text.trim()))
    }

    pub fn required_int(&self, name: &str) -> Result<i64, CallError> {
        parse_int(self.required(name)?.trim())
    }

    /// Reads `pageNo` and `pageSize`.
    ///
    /// # Errors
    /// In v3, if either value is below 1. The other API versions have no format for this error.
    pub fn paging(&self, default_size: i64) -> Result<(i64, i64), CallError> {
        self.check_page(self.integer("pageNo", 1)?, self.integer("pageSize", default_size)?)
    }

    /// Like [`Self::paging`], for the parameters of a typed request.
    pub fn page(&self, page: &PageParams, default_size: i64) -> Result<(i64, i64), CallError> {
        let page_size = page.page_size.map_or(default_size, i64::from);
        self.check_page(page.page_no.map_or(1, i64::from), page_size)
    }

    fn check_page(&self, page_no: i64, page_size: i64) -> Result<(i64, i64), CallError> {
        for (name, value) in [("pageNo", page_no), ("pageSize", page_size)] {
            if self.version == Version::V3 && value < 1 {
                let text = format!(
                    "Required parameter '{name}' should be positive integer, current is {value}"
                );
                return Err(CallError::invalid(text));
            }
        }
        Ok((page_no, page_size))
    }

    pub fn float(&self, name: &str) -> Result<Option<f64>, CallError> {
        let parse = |text: &str| text.trim().parse::<f64>().map_err(|_| invalid_number(text));
        self.get(name).map(parse).transpose()
    }

    /// Parses a boolean parameter in any spelling that clients use, such as `True`, `on` or `1`.
    pub fn flag(&self, name: &str) -> Result<Option<bool>, CallError> {
        self.get(name).map(form::parse_flag).transpose().map_err(|error| self.rejection(error))
    }

    /// The service name. In v1, `serviceName` may be `group@@service`, which overrides `groupName`.
    pub fn service_name(&self) -> Result<RawName, CallError> {
        self.parse_service_name(self.version == Version::V1)
    }

    /// The name of a service, for a route that accepts `group@@service` in every version.
    pub fn grouped_service_name(&self) -> Result<RawName, CallError> {
        self.parse_service_name(true)
    }

    fn parse_service_name(&self, may_be_grouped: bool) -> Result<RawName, CallError> {
        let service = self.required("serviceName")?;
        let (namespace, group) = (self.string("namespaceId"), self.string("groupName"));
        if !may_be_grouped {
            return Ok(RawName { namespace, group, service: service.to_owned() });
        }
        match service.split_once("@@") {
            None => Ok(RawName { namespace, group, service: service.to_owned() }),
            Some(("", _)) => {
                Err(CallError::invalid("Param 'serviceName' is illegal, groupName can't be empty"))
            }
            Some((_, "")) => Err(CallError::invalid(
                "Param 'serviceName' is illegal, it should be format as 'groupName@@serviceName'",
            )),
            Some((group, service)) => {
                Ok(RawName { namespace, group: group.to_owned(), service: service.to_owned() })
            }
        }
    }

    /// The address of an instance; v1 also accepts `cluster` for `clusterName`.
    pub fn instance_address(&self) -> Result<RawAddress, CallError> {
        let ip = self.required("ip")?.trim().to_owned();
        let port = self.required_int("port")?;
        let cluster = self.get_or_alias("clusterName", "cluster").unwrap_or_default().to_owned();
        Ok(RawAddress { ip, port, cluster })
    }

    pub fn metadata(&self) -> Result<Option<Pairs<'static>>, CallError> {
        self.get("metadata").map(parse_metadata).transpose()
    }
}

pub fn parse_metadata(text: &str) -> Result<Pairs<'static>, CallError> {
    // Java clients send the string "null" for missing metadata.
    if text.trim() == "null" {
        return Ok(Pairs::default());
    }
    let pairs = open_api::parse_metadata(text).ok_or_else(|| {
        let text = format!("metadata format incorrect:{text}");
        CallError::new(ErrorKind::Invalid, Code::InstanceMetadataError, text)
    })?;
    Ok(pairs.into_owned())
}

/// Nacos' error for a missing parameter, in the words of this API version.
pub fn missing_param(name: &str, version: Version) -> CallError {
    let text = match version {
        Version::V1 => format!("Param '{name}' is required."),
        Version::V2 | Version::V3 => {
            format!("Required parameter '{name}' type String is not present")
        }
    };
    CallError::new(ErrorKind::Invalid, Code::ParameterMissing, text)
}

fn parse_int(text: &str) -> Result<i64, CallError> {
    text.parse::<i32>().map(i64::from).map_err(|_| invalid_number(text))
}

/// Worded as in Java.
fn invalid_number(text: &str) -> CallError {
    CallError::invalid(format!("For input string: \"{text}\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_input(query: &'static str, version: Version) -> Input<'static> {
        let mut form = Form::default();
        form.add_urlencoded(query.as_bytes()).unwrap();
        let local = "127.0.0.1:8848".parse().unwrap();
        let source = "127.0.0.1".parse().unwrap();
        let (files, body) = (Vec::new(), &[][..]);
        Input {
            form,
            files,
            body,
            version,
            path: "/x",
            deadline: None,
            source,
            agent: "",
            local,
            accept: None,
            method: Method::GET,
            headers: Box::leak(Box::default()),
            forwarded: false,
            claims: None,
            namespace_access: NamespaceAccess::default(),
            route: &crate::http_api::table::OWN_ROUTES[0],
            logs_reads: Cell::new(false),
        }
    }

    fn name(query: &'static str, version: Version) -> Result<(String, String), String> {
        let name =
            test_input(query, version).service_name().map_err(|error| error.text.into_owned())?;
        Ok((name.group, name.service))
    }

    #[test]
    fn typed_parameters_have_the_values_that_authorization_reads() {
        use nacre_messages::requests::ConfigParams;

        for query in [
            "dataId=a&dataId=b&groupName=g&groupName=h&namespaceId=m&namespaceId=n",
            "dataId=a&group=g&groupName=h&tenant=m&namespaceId=n",
            "dataId=a&groupName=&groupName=h&group=g&namespaceId=+&namespaceId=n&tenant=m",
            "dataId=+a&group=g+&tenant=+m&tenant=n",
            "dataId=a&groupName=g&tenant=",
        ] {
            let input = test_input(query, Version::V3);
            let config: ConfigParams = input.parameters().unwrap();

            let namespace = input.get_or_alias("namespaceId", "tenant");
            let read = [input.get("dataId"), input.get_or_alias("groupName", "group"), namespace];
            assert_eq!(config.to_array(), read, "{query}");
            assert_eq!(config.namespace.id(), namespace.map_or(PUBLIC, str::trim), "{query}");
        }
    }

    #[test]
    fn only_v1_accepts_grouped_service_names() {
        let expected = |group: &str, service: &str| Ok((group.to_owned(), service.to_owned()));
        assert_eq!(name("serviceName=s", Version::V1), expected("", "s"));
        assert_eq!(name("serviceName=g%40%40s&groupName=x", Version::V1), expected("g", "s"));
        assert_eq!(name("serviceName=s&groupName=x", Version::V1), expected("x", "s"));
        assert_eq!(name("serviceName=g@@s", Version::V3), expected("", "g@@s"));
        for (query, text) in [
            ("", "Param 'serviceName' is required."),
            ("serviceName=%20", "Param 'serviceName' is required."),
            ("serviceName=@@s", "Param 'serviceName' is illegal, groupName can't be empty"),
            (
                "serviceName=g@@",
                "Param 'serviceName' is illegal, it should be format as 'groupName@@serviceName'",
            ),
        ] {
            assert_eq!(name(query, Version::V1), Err(text.to_owned()), "{query}");
        }
    }

    #[test]
    fn parses_flags_and_numbers_and_rejects_invalid_ones() {
        let params =
            test_input("a=True&b=0&c=maybe&d=&n=12&m=1.5&w=0.5&x=99999999999", Version::V1);
        assert_eq!(params.flag("a"), Ok(Some(true)));
        assert_eq!(params.flag("b"), Ok(Some(false)));
        assert_eq!(params.flag("d"), Ok(None));
        assert!(params.flag("c").is_err());
        assert_eq!(params.integer("n", 0), Ok(12));
        assert_eq!(params.integer("d", 7), Ok(7));
        assert_eq!(params.float("w"), Ok(Some(0.5)));
        for wrong in ["m", "x", "c"] {
            let error = params.integer(wrong, 0).unwrap_err();
            assert!(error.text.starts_with("For input string: "), "{}", error.text);
        }
    }

    #[test]
    fn page_size_is_not_capped_and_v3_rejects_page_zero() {
        for (query, version, page) in [
            ("", Version::V3, Some((1, 20))),
            ("pageNo=3&pageSize=999", Version::V3, Some((3, 999))),
            ("pageNo=0", Version::V3, None),
            ("pageSize=0", Version::V3, None),
            ("pageNo=-1&pageSize=-1", Version::V3, None),
            ("pageNo=-1&pageSize=-1", Version::V1, Some((-1, -1))),
            ("pageNo=x", Version::V1, None),
        ] {
            assert_eq!(test_input(query, version).paging(20).ok(), page, "{query} {version:?}");
        }
        let error = test_input("pageNo=-1", Version::V3).paging(20).unwrap_err();
        let text = "Required parameter 'pageNo' should be positive integer, current is -1";
        assert_eq!((error.reason, &*error.text), (ErrorKind::Invalid, text));
    }
}
