//! Authorizes and loads the configs of a request, and runs its job.

use nacre_api::denial::{denial_to_error, explain_denial};
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_api::http_api::{Api, permissions, response};
use nacre_auth::ext_authz::NamespaceAccess;
use nacre_keys::report::{self, Masking};
use nacre_keys::{Config, Error, Format, TEXT_BYTES_MAX};
use nacre_messages::Message;
use nacre_messages::keys::{KeyFile, KeySource};
use nacre_node::hooks::encryption;
use nacre_node::jobs::{self, Deadline};
use nacre_node::memory;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::code::Code;
use nacre_runtime::heap::Reservation;
use nacre_shards::auth::resource::for_config_name;
use nacre_shards::auth::{Action, Denial};
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::table::Tables;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// The memory of a parsed text, as a multiple of its size.
const PARSED_COPIES: usize = 16;

/// A page ends with the config that reaches one of these limits.
const PAGE_TIME: Duration = Duration::from_millis(250);
const PAGE_ROWS: usize = 2_000;
const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// A config or a text that the caller may read.
pub struct AuthorizedSource(KeySource);

/// A content, and where it comes from.
pub struct Source {
    /// Lacks what only [`Job::describe`] fills in.
    pub file: KeyFile,
    pub text: String,
    pub config_type: String,
    /// The stored config, or the one that a link supplies.
    pub entry: Option<Arc<Entry>>,
    /// False for a text of the caller.
    pub is_stored: bool,
    pub is_ciphertext: bool,
    _memory: Reservation,
}

/// What the job of a request works with.
pub struct Job {
    pub tables: Arc<Tables>,
    pub reader: ReadAccess,
    pub deadline: Deadline,
    pub namespaces: NamespaceAccess,
    shows_secrets: bool,
    limits_reached: Cell<u64>,
}

/// Bounds the time and the size of one response.
pub struct PageBudget {
    end: Deadline,
    rows: usize,
    bytes: usize,
}

impl PageBudget {
    pub fn start() -> Self {
        Self { end: Deadline::after(PAGE_TIME), rows: 0, bytes: 0 }
    }

    pub fn charge(&mut self, source: &Source, keys: usize) {
        self.rows += keys.max(1);
        self.bytes += source.text.len();
    }

    pub fn is_spent(&self) -> bool {
        self.rows >= PAGE_ROWS || self.bytes >= PAGE_BYTES || self.end.has_passed()
    }
}

/// Splits the `next` value of a previous response. No part of a name contains a slash.
pub fn parse_cursor<const N: usize>(cursor: Option<&str>) -> Result<[String; N], CallError> {
    let Some(cursor) = cursor else { return Ok([const { String::new() }; N]) };
    let parts = Vec::from_iter(cursor.splitn(N, '/').map(str::to_owned));
    parts.try_into().map_err(|_| {
        CallError::invalid(
            "invalid cursor 'from': expected the 'next' value of a previous response",
        )
    })
}

pub async fn authorize(
    api: &Api,
    input: &Input<'_>,
    mut source: KeySource,
) -> Result<AuthorizedSource, CallError> {
    if source.content.is_some() {
        return Ok(AuthorizedSource(source));
    }

    let parts = [&source.data_id, &source.group_name, &source.namespace_id];
    let name = validate::config::check_name(parts.map(|it| Some(it.as_str())), &api.info.config)?;
    let resource = for_config_name(name);
    let checked =
        permissions::check(api, input, input.claims.as_deref(), (Action::Read, &resource));
    checked.await.map_err(|denial| explain_denial(denial, Action::Read, &resource))?;

    source.namespace_id = name.namespace.to_owned();
    Ok(AuthorizedSource(source))
}

/// Computes and encodes a response off the event loop. It counts as a search.
pub async fn run_job<T: Message>(
    api: &Api,
    input: &Input<'_>,
    shows_secrets: bool,
    work: impl FnOnce(&Job) -> Result<T, CallError> + Send + 'static,
) -> HandlerResult<Encoded<T>> {
    validate::read::check_ready(&api.tables)?;
    let tables = api.tables.clone();
    let reader = ReadAccess::new(api, input);
    let namespaces = input.namespace_access.clone();

    let run = move |deadline| {
        let limits_reached = Cell::new(0);
        let job = Job { tables, reader, deadline, namespaces, shows_secrets, limits_reached };
        let json = work(&job).map(|it| serde_json::to_vec(&it).expect("only string keys"));
        (!deadline.has_passed()).then(|| (json, job.limits_reached.get()))
    };
    let _searching = api.searches.acquire()?;
    let (json, limits_reached) = jobs::run_with_deadline("search", run).await?;

    api.metrics.add(Counter::LimitConfigKeys, limits_reached);
    Ok(Encoded::new(response::ok_envelope(&json?)))
}

impl AuthorizedSource {
    pub fn key(&self) -> Result<ConfigKey, CallError> {
        let KeySource { namespace_id, group_name, data_id, .. } = &self.0;
        Ok(ConfigKey::new(ConfigName { namespace: namespace_id, group: group_name, data_id })?)
    }
}

impl Source {
    pub fn from_variant(name: ConfigName<'_>, variant: &Variant) -> Result<Self, CallError> {
        let text = encryption::try_plaintext(name.data_id, variant)?.into_owned();
        let mut source = Self::new(name, text, variant.config_type())?;
        source.file.md5 = variant.md5.to_hex();
        source.is_ciphertext = encryption::is_client_encrypted_variant(name.data_id, variant);
        Ok(Self { is_stored: true, ..source })
    }

    pub fn new(name: ConfigName<'_>, text: String, config_type: &str) -> Result<Self, CallError> {
        let copies = if text.len() <= TEXT_BYTES_MAX { PARSED_COPIES } else { 1 };
        let file = KeyFile {
            namespace_id: name.namespace.to_owned(),
            group_name: name.group.to_owned(),
            data_id: name.data_id.to_owned(),
            exists: true,
            ..KeyFile::default()
        };

        Ok(Self {
            _memory: memory::reserve_copies(text.len(), copies)?,
            file,
            text,
            config_type: config_type.to_owned(),
            entry: None,
            is_stored: false,
            is_ciphertext: false,
        })
    }

    pub fn name(&self) -> ConfigName<'_> {
        let KeyFile { namespace_id, group_name, data_id, .. } = &self.file;
        ConfigName { namespace: namespace_id, group: group_name, data_id }
    }

    pub fn format(&self) -> Result<Format, Error> {
        if self.is_ciphertext {
            return Err(Error::ClientEncrypted);
        }
        let rules = || Format::detect_rules(&self.config_type, &self.text);
        Format::detect(&self.file.data_id, &self.config_type).or_else(rules).ok_or(Error::Format)
    }

    pub fn parse(&self) -> Result<Config<'_>, Error> {
        Ok(Config::parse(self.format()?, &self.text)?.in_namespace(&self.file.namespace_id))
    }

    pub fn is_encrypted(&self) -> bool {
        report::is_encrypted(&self.file.data_id)
    }

    /// Gives a config that does not exist a type: by its extension, or else that of `other`.
    pub fn adopt_type(&mut self, other: Option<&Self>) {
        if self.file.exists {
            return;
        }
        if let Some(format) = self.format().ok().or_else(|| other?.format().ok()) {
            self.config_type = format.name().to_owned();
        } else if let Some(other) = other {
            self.config_type.clone_from(&other.config_type);
        }
    }
}

impl Job {
    pub fn load(&self, AuthorizedSource(it): AuthorizedSource) -> Result<Source, CallError> {
        let name =
            ConfigName { namespace: &it.namespace_id, group: &it.group_name, data_id: &it.data_id };
        if let Some(text) = it.content {
            return Source::new(name, text, it.r#type.as_deref().unwrap_or_default());
        }

        let source = self.load_stored(name)?;
        if it.md5.is_some_and(|md5| md5 != source.file.md5) {
            let ConfigName { namespace, group, data_id } = name;
            let text = format!("{namespace}/{group}/{data_id} has changed since it was read");
            return Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text));
        }
        Ok(source)
    }

    /// Loads what clients without a gray release receive. The caller must have authorized `name`.
    pub fn load_stored(&self, name: ConfigName<'_>) -> Result<Source, CallError> {
        let entry = self.tables.config_for_default_client(name);
        let Some((stored, formal)) =
            entry.as_ref().and_then(|it| Some((it.key.name(), it.formal.as_ref()?)))
        else {
            let mut absent = Source::new(name, String::new(), "")?;
            absent.file.exists = false;
            return Ok(Source { is_stored: true, ..absent });
        };

        let is_linked = stored != name;
        if is_linked && !self.namespaces.may_read_in(stored.namespace) {
            return Err(denial_to_error(Denial::Forbidden));
        }

        let mut source = Source::from_variant(name, formal)?;
        source.file.linked_from = is_linked.then(|| stored.namespace.to_owned());
        Ok(Source { entry, ..source })
    }

    /// False for the configs that the AI registry maintains.
    pub fn is_user_config(&self, key: &ConfigKey) -> bool {
        self.tables.get(key.name()).is_none_or(|entry| entry.class().is_user())
    }

    pub fn masking(&self, sources: &[&Source]) -> Masking {
        let is_encrypted = sources.iter().any(|source| source.is_encrypted());
        Masking { shows_secrets: self.shows_secrets, is_encrypted }
    }

    /// Describes a source for the response, and counts it if it has reached a limit.
    pub fn describe(&self, source: &Source, parsed: &Result<Config<'_>, Error>) -> KeyFile {
        let mut file = source.file.clone();
        file.format = parsed.as_ref().map_or("text", |config| config.format().name()).to_owned();
        match parsed {
            Ok(config) => file.profiles = config.profiles(),
            Err(error) => {
                self.limits_reached.update(|count| count + u64::from(error.is_limit()));
                file.problem = Some(report::problem(error, None));
            }
        }

        if source.is_stored {
            file.gray_count =
                self.tables.get(source.name()).map_or(0, |it| it.gray_releases().len());
            file.rollout = self.tables.changes().rollout_id(source.name());
        }
        file
    }
}
