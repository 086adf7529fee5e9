//! Converts between the stored forms of instances and configs and the messages of `nacre.site.v1`.

use crate::error::MirrorError;
use nacre_proto::naming::Instance as ClientInstance;
use nacre_proto::standard::Message;
use nacre_proto::typed::naming::Instance;
use nacre_proto::typed::site::{
    Attributes, ExportedConfig, ExportedInstance, ExportedService, Name,
};
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::Variant;
use nacre_shards::config::md5::Md5;
use nacre_shards::config::sharing::pattern;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_shards::config::sharing::sites::Mirror;
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::naming::host::{FIELD_BYTES_MAX, Host, IdGenerator};
use nacre_shards::naming::sources::SourceCopy;
use nacre_shards::time::Now;
use sha2::{Digest, Sha256};

pub const GET_ORIGIN: &str = "/nacre.site.v1.SiteService/GetOrigin";
pub const WATCH_EXPORTS: &str = "/nacre.site.v1.SiteService/WatchExports";
pub const READ_CONFIGS: &str = "/nacre.site.v1.SiteService/ReadConfigs";

pub fn name(group: &str, name: &str) -> Name {
    Name { group: group.to_owned(), name: name.to_owned() }
}

/// Whether one of the export patterns matches a name that may cross.
pub fn is_covered(patterns: &[Name], kind: Kind, group: &str, name: &str) -> bool {
    let matches =
        |it: &Name| pattern::matches(&it.group, group) && pattern::matches(&it.name, name);
    patterns.iter().any(matches) && !is_ai_registry_name(kind, group, name)
}

pub fn fingerprint(message: &impl Message) -> u64 {
    let digest = Sha256::digest(message.encode_to_vec());
    u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"))
}

/// Combines fingerprints, whatever their order.
pub fn digest<'a>(fingerprints: impl IntoIterator<Item = &'a u64>) -> u64 {
    fingerprints.into_iter().copied().fold(0, u64::wrapping_add)
}

pub fn export_service(copy: &SourceCopy) -> ExportedService {
    let mut service = ExportedService {
        name: Some(name(copy.key.group(), copy.key.service())),
        protect_threshold: copy.metadata.map(|it| it.protect_threshold),
        ..ExportedService::default()
    };

    // Nodes list a service's instances in different orders, so their hashes are summed.
    let instances: Vec<_> =
        copy.origin_hosts.as_ref().unwrap_or(&copy.hosts).iter().map(export_instance).collect();
    service.fingerprint = digest(instances.iter().map(|it| &it.fingerprint));
    service.fingerprint = fingerprint(&service);

    ExportedService { instances, ..service }
}

fn export_instance(host: &Host) -> ExportedInstance {
    let pairs = host.metadata_pairs();
    let instance = Instance {
        ip: host.ip().to_owned(),
        port: u32::try_from(host.port()).unwrap_or_default(),
        cluster: host.cluster().to_owned(),
        weight: Some(host.weight()),
        enabled: Some(host.enabled()),
        healthy: Some(host.healthy()),
        persistent: !host.ephemeral(),
        metadata: pairs.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
    };

    let id = host.stored_id().to_owned();
    let exported = ExportedInstance { instance: Some(instance), id, fingerprint: 0 };
    ExportedInstance { fingerprint: fingerprint(&exported), ..exported }
}

/// Builds the stored form of an instance of the mirrored service `key`.
pub fn import_instance(
    mirror: &Mirror,
    key: &ServiceKey,
    exported: &ExportedInstance,
) -> Result<Host, MirrorError> {
    let is_valid = |it: &&Instance| {
        it.ip.len().max(it.cluster.len()) <= FIELD_BYTES_MAX && it.weight.is_none_or(f64::is_finite)
    };
    let instance = exported.instance.as_ref().filter(is_valid).ok_or_else(|| {
        MirrorError::Protocol(format!("service {} has an invalid instance", key.grouped()))
    })?;

    let received = ClientInstance {
        instance_id: Some(exported.id.as_str().into()),
        ip: Some(instance.ip.as_str().into()),
        port: instance.port.into(),
        weight: instance.weight.unwrap_or(1.0),
        healthy: instance.healthy.unwrap_or(true),
        enabled: instance.enabled.unwrap_or(true),
        cluster_name: Some(mirror.local_cluster_name(&instance.cluster).into()),
        metadata: instance.metadata.iter().map(|(key, value)| (&**key, &**value)).collect(),
        ..ClientInstance::default()
    };

    // The origin has generated any ID that needs the time.
    let now = Now { tick_ms: 0, unix_ms: 0 };
    let host = Host::new(&received, key, &mut IdGenerator::new(Core(0)), now);
    Ok(if instance.persistent { host.into_persistent() } else { host })
}

/// Identifies a config's content and attributes. Both sides compute it from what they store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    pub md5: Md5,
    pub attributes_crc: u32,
}

impl Version {
    pub fn new(md5: Md5, details: &Details<'_>) -> Self {
        let ConfigAttributes {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        } = details.attributes();

        let fields =
            [config_type, encrypted_data_key, app_name, tags, description, usage, effect, schema];
        let append = |crc, field: &str| {
            crc32c::crc32c_append(crc32c::crc32c_append(crc, field.as_bytes()), &[0])
        };
        Self { md5, attributes_crc: fields.into_iter().fold(0, append) }
    }

    pub fn of(variant: &Variant) -> Self {
        Self::new(variant.md5, &variant.details())
    }
}

pub fn parse_md5(bytes: &[u8]) -> Option<Md5> {
    bytes.try_into().ok().map(Md5)
}

pub fn export_config(variant: &Variant) -> ExportedConfig {
    let ConfigAttributes {
        config_type,
        encrypted_data_key,
        app_name,
        tags,
        description,
        usage,
        effect,
        schema,
    } = variant.details().attributes().map(str::to_owned);
    let attributes = Attributes {
        r#type: config_type,
        encrypted_data_key,
        app_name,
        tags,
        description,
        usage,
        effect,
        schema,
    };

    ExportedConfig {
        md5: variant.md5.0.to_vec(),
        content: variant.content().into_owned(),
        attributes: Some(attributes),
    }
}

/// The MD5 and attributes of a config that was read; `None` if the origin does not export it.
pub fn import_config(config: &ExportedConfig) -> Option<(Md5, Details<'_>)> {
    let attributes = config.attributes.as_ref()?;
    let details = Details {
        config_type: &attributes.r#type,
        encrypted_data_key: &attributes.encrypted_data_key,
        app_name: &attributes.app_name,
        tags: &attributes.tags,
        description: &attributes.description,
        usage: &attributes.usage,
        effect: &attributes.effect,
        schema: &attributes.schema,
        source_user: "",
        source_ip: "",
    };
    Some((parse_md5(&config.md5)?, details))
}
