//! Posts config changes and service alerts to the configured URLs (`wire/plugins.md` 8.1).
//!
//! The node that accepted the write sends the event, once the write is durable and visible. Events
//! are sent sequentially, so those of a config arrive in order. They are queued while the receiver
//! is unreachable; on overflow the oldest are dropped.

mod address;
mod chat;
pub mod event;
mod filter;
mod health;
mod post;
mod queue;
mod redact;
mod reply;
mod sender;
mod sign;
mod template;

pub use address::{AddressError, WebhookAddress};
pub use chat::ChatService;
pub use filter::EventFilter;
use nacre_transport::outbound::HttpProxy;
pub use post::Attempt;
pub use queue::{Queue, Webhooks, load_backlog};
pub use sender::{send_events, send_test};
use sha2::{Digest, Sha256};
pub use sign::SigningSecret;
pub use template::Template;

/// The numbers of the webhooks besides that of Nacos' plugin.
pub const NUMBERS: [&str; 8] = ["1", "2", "3", "4", "5", "6", "7", "8"];

/// The names of all files that may store undelivered events across a restart.
pub fn backlog_files() -> impl Iterator<Item = String> {
    NUMBERS.into_iter().map(Some).chain([None]).map(backlog_file)
}

/// How messages refer to the webhook with this number.
pub fn name(number: Option<&str>) -> String {
    number.map_or("the plugin's webhook".to_owned(), |number| format!("webhook {number}"))
}

fn backlog_file(number: Option<&str>) -> String {
    number.map_or("webhook.events".to_owned(), |number| format!("webhook.{number}.events"))
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// One of [`NUMBERS`]; `None` for the webhook of Nacos' plugin.
    pub number: Option<&'static str>,
    pub address: WebhookAddress,
    pub proxy: Option<HttpProxy>,
    /// Whether the event of a write has the content, unless the receiver is a chat service.
    pub has_content: bool,
    /// Maximum length of the content in an event, in UTF-16 units.
    pub content_units_max: usize,
    pub format: Format,
    /// No format is set, and the URL is that of a chat robot.
    pub is_format_inferred: bool,
    pub secret: Option<SigningSecret>,
    pub events: EventFilter,
    /// Replaces the body of `format`.
    pub template: Option<Template>,
    /// The console's URL, without a trailing slash, for links to changes.
    pub console_url: Option<String>,
}

impl Settings {
    /// Sends every event, unsigned, in the format of Nacos' plugin.
    pub fn new(address: WebhookAddress, content_units_max: usize) -> Self {
        Self {
            number: None,
            address,
            proxy: None,
            has_content: true,
            content_units_max,
            format: Format::Nacos,
            is_format_inferred: false,
            secret: None,
            events: EventFilter::default(),
            template: None,
            console_url: None,
        }
    }

    /// The hosts of the receiver and the proxy. Contains no secret.
    pub fn route(&self) -> String {
        let receiver = self.address.authority();
        match &self.proxy {
            Some(proxy) => format!("{receiver} through the proxy {}", proxy.authority()),
            None => receiver,
        }
    }

    /// What must be equal on all nodes, including secrets. Each node may have its own proxy.
    pub fn common_value(&self) -> String {
        let secret = self.secret.as_ref().map(SigningSecret::bytes);
        let template = self.template.as_ref().map(Template::document);
        let filter = self.events.sorted_patterns();
        serde_json::json!([self.address.url(), self.format.name(), filter, secret, template])
            .to_string()
    }

    /// Identifies the receiver, format and filter for which events were queued, because a number
    /// may be reused. The released file of the unnumbered webhook has no such line.
    fn backlog_header(&self) -> String {
        let configured = if self.is_format_inferred { Format::Nacos } else { self.format };
        let identity = format!("{} {configured:?} {}", self.address.url(), self.events.patterns());
        self.number.map(|_| hex::encode(Sha256::digest(identity)) + "\n").unwrap_or_default()
    }

    fn backlog_file(&self) -> String {
        backlog_file(self.number)
    }

    /// The service that the URL names, or else the format.
    fn chat_service(&self) -> Option<ChatService> {
        self.address.chat_service().or(self.chat())
    }

    fn chat(&self) -> Option<ChatService> {
        match self.format {
            Format::Chat(service) => Some(service),
            Format::Nacos | Format::CloudEvents => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Nacos,
    /// CloudEvents 1.0 as JSON, with the Nacos payload as its data.
    CloudEvents,
    /// A message for a group robot. The body is that of [`Settings::template`].
    Chat(ChatService),
}

impl Format {
    /// The value of the setting that selects this format.
    pub fn name(self) -> &'static str {
        match self {
            Self::Nacos => "nacos",
            Self::CloudEvents => "cloudevents",
            Self::Chat(ChatService::DingTalk) => "dingtalk",
            Self::Chat(ChatService::Feishu) => "feishu",
            Self::Chat(ChatService::WeCom) => "wecom",
            Self::Chat(ChatService::Slack) => "slack",
        }
    }
}
