//! Reads the settings of the webhooks.

use super::Reader;
use crate::settings::keys::{self, Key, notifications};
use crate::settings::source::{NOT_SHOWN, Origin};
use crate::settings::text::read_bounded;
use nacre_node::hooks::webhook::{
    ChatService, EventFilter, Format, NUMBERS, Settings, SigningSecret, Template, WebhookAddress,
};
use nacre_proto::charset;
use nacre_transport::outbound::HttpProxy;
use std::path::Path;

const PLUGIN_KEYS: [Key; 6] = [
    keys::WEBHOOK_URL,
    keys::WEBHOOK_SECRET,
    keys::WEBHOOK_FORMAT,
    keys::WEBHOOK_EVENTS,
    keys::WEBHOOK_TEMPLATE_FILE,
    notifications::DEFAULT_PROXY,
];

pub(super) fn read(reader: &mut Reader<'_>, serves_configs: bool) -> Vec<Settings> {
    let mut all = Vec::new();
    if serves_configs && reader.flag(&keys::WEBHOOK) {
        all.extend(read_webhook(reader, None, &PLUGIN_KEYS, ""));
    }

    for (number, [keys @ .., namespaces, content]) in
        NUMBERS.into_iter().zip(&notifications::WEBHOOKS)
    {
        let [url, ..] = keys;
        if reader.valid_value(url).is_some() {
            let (namespaces, _) = reader.text(namespaces);
            let has_content = reader.flag(content);
            let settings = read_webhook(reader, Some(number), keys, &namespaces);
            all.extend(settings.map(|settings| Settings { has_content, ..settings }));
        }
    }
    all
}

fn read_webhook(
    reader: &mut Reader<'_>,
    number: Option<&'static str>,
    [url_key, secret, format, events, template, proxy]: &[Key; 6],
    namespaces: &str,
) -> Option<Settings> {
    // The URL may contain a token, so errors omit it.
    let (url, origin) = reader.text(url_key);
    let trust = || super::auth::read_trust_roots(reader, &keys::WEBHOOK_CA_FILE);
    let address = match WebhookAddress::parse(url.trim(), trust) {
        Ok(address) => address,
        Err(reason) => {
            reader.reject(url_key, NOT_SHOWN, origin, reason.to_string());
            return None;
        }
    };

    let (format, origin) = reader.text(format);
    let configured = ChatService::from_name(&format);
    let inferred = address.robot().filter(|_| origin == Origin::Default);
    let chat = configured.or(inferred);
    let format = match chat {
        Some(chat) => Format::Chat(chat),
        None if format.eq_ignore_ascii_case("nacos") => Format::Nacos,
        None => Format::CloudEvents,
    };

    // A receiver that was written for Nacos' plugin does not expect service events. An inferred
    // format leaves the events alone, because a template may already make messages of them.
    let default_events = match (number, configured) {
        (None, None) => "config.*,change.*",
        (None, Some(_)) => "change.*",
        (Some(_), None) => "*",
        (Some(_), Some(_)) => "change.*,service.*",
    };

    // A secret stays valid if only the URL names a service without signatures.
    let signer = configured.or(inferred.filter(|it| it.has_signatures()));

    Some(Settings {
        number,
        address,
        proxy: read_proxy(reader, proxy),
        has_content: true,
        content_units_max: reader.integer(&keys::WEBHOOK_CONTENT) as usize,
        format,
        is_format_inferred: inferred.is_some(),
        secret: read_secret(reader, secret, signer),
        events: read_events(reader, events, default_events, namespaces),
        template: read_template(reader, template, chat),
        console_url: read_console_url(reader),
    })
}

fn read_proxy(reader: &mut Reader<'_>, own: &Key) -> Option<HttpProxy> {
    let key = if reader.valid_value(own).is_some() { own } else { &notifications::DEFAULT_PROXY };
    let (text, origin) = reader.text(key);
    let url = text.trim();
    if url.is_empty() || url.eq_ignore_ascii_case("none") {
        return None;
    }

    HttpProxy::parse(url)
        .map_err(|error| reader.reject(key, NOT_SHOWN, origin, error.to_string()))
        .ok()
}

fn read_secret(
    reader: &mut Reader<'_>,
    key: &Key,
    chat: Option<ChatService>,
) -> Option<SigningSecret> {
    let (text, origin) = reader.text(key);
    if text.is_empty() {
        return None;
    }

    let secret = match chat {
        None => SigningSecret::parse(&text).ok_or_else(|| key.value_type.error_message()),
        Some(chat) if chat.has_signatures() => Ok(SigningSecret::from_text(&text)),
        Some(_) => Err("this chat service has no signatures; its URL is the secret".to_owned()),
    };
    secret.map_err(|reason| reader.reject(key, NOT_SHOWN, origin, reason)).ok()
}

fn read_events(reader: &mut Reader<'_>, key: &Key, default: &str, namespaces: &str) -> EventFilter {
    let (text, origin) = reader.text(key);
    let filter = EventFilter::parse(if text.is_empty() { default } else { &text }, namespaces);
    filter.map_err(|reason| reader.reject(key, &text, origin, reason)).unwrap_or_default()
}

fn read_template(
    reader: &mut Reader<'_>,
    key: &Key,
    chat: Option<ChatService>,
) -> Option<Template> {
    let (path, origin) = reader.text(key);
    let text = match path.trim() {
        "" => Ok(chat?.default_template().to_owned()),
        path => read_bounded(Path::new(path))
            .map_err(|error| format!("cannot read it: {error}"))
            .and_then(|bytes| {
                charset::decode(&bytes).map(String::from).map_err(|it| it.to_string())
            }),
    };

    let template = text.and_then(|text| Template::parse(&text));
    template.map_err(|reason| reader.reject(key, &path, origin, reason)).ok()
}

fn read_console_url(reader: &mut Reader<'_>) -> Option<String> {
    let key = &keys::WEBHOOK_CONSOLE_URL;
    let (text, origin) = reader.text(key);
    // The address bar of a browser also shows the console's current page.
    let url = text.split('#').next().unwrap_or_default().trim().trim_end_matches('/');
    if url.is_empty() {
        return None;
    }

    if !url.starts_with("http://") && !url.starts_with("https://") {
        reader.reject(key, &text, origin, key.value_type.error_message());
    }
    Some(url.to_owned())
}
