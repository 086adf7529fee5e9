use super::*;
use crate::auth::identities::{PermissionAction, Secret};
use crate::config::gray::RuleKind;
use crate::config::rules::DefaultQuotas;
use crate::durable::naming::{
    ClusterDraft, EditMode, EncodedInstance, HealthChanges, InstanceRefs, OverrideEdit, ServiceRef,
    ServiceSettingsDraft,
};
use proptest::collection::vec;
use proptest::prelude::*;

const LIMITS: Limits = Limits {
    grays_max: 10,
    history_entries_max: 1_000,
    history_bytes_max: 1 << 30,
    quotas: Some(DefaultQuotas { cluster: 100_000, namespace: 200, content_bytes: 102_400 }),
};

const NAME: ConfigName<'static> = ConfigName { data_id: "a.yaml", group: "G", namespace: "public" };

const SERVICE: ServiceRef<'static> = ServiceRef { namespace: "public", group: "G", service: "s" };

const SETTINGS: ServiceSettingsDraft<'static> =
    ServiceSettingsDraft { protect_threshold_bits: 0x3f00_0000, metadata: "{}", selector: "{}" };

const CLUSTER: ClusterDraft<'static> = ClusterDraft {
    name: "c",
    check_port: 80,
    use_instance_port: true,
    checker: "{\"type\":\"TCP\"}",
    metadata: "{}",
};

const EDIT: OverrideEdit<'static> = OverrideEdit {
    mode: EditMode::Patch,
    weight_bits: Some(0x4000_0000_0000_0000),
    enabled: Some(false),
    metadata: Some("{\"a\":\"b\"}"),
};

/// 10.0.0.1:80, healthy and enabled, weight 1, no cluster, with metadata.
const ENCODED_HOST: &[u8] =
    b"\x07\x0810.0.0.1\x50\x00\x01\x00\0\0\0\0\0\0\xf0\x3f\x09{\"a\":\"b\"}";

/// One encoded health change: the registration of revision 300 becomes unhealthy.
const HEALTH_CHANGES: &[u8] = b"\x01\x06public\x01G\x01s\x0810.0.0.1\x50\x00\xac\x02";

/// An encoded list of one instance, at revision 7.
const INSTANCES: &[u8] = b"\x01\x0810.0.0.1\x50\x07DEFAULT\x07";

fn example_commands() -> Vec<Command<'static>> {
    let mut all = config_examples();
    all.extend(naming_examples());
    all
}

fn config_examples() -> Vec<Command<'static>> {
    let details = Details { config_type: "yaml", source_ip: "::1", ..Details::default() };
    let rule = Rule { kind: RuleKind::Tag, expression: "t1", priority: -1 };
    let publish = Publish { details, ..Publish::new(1_795_264_950_755, LIMITS, NAME, "x") };
    let namespace = NamespaceDraft { at_ms: 1, id: "dev", name: "Dev", description: "é" };
    let sizes = CapacityLimits { quota: 7, content_bytes: u32::MAX, ..CapacityLimits::default() };
    vec![
        Command::Publish(publish),
        Command::Publish(Publish {
            gray: Some(GrayDraft { name: "tag_t1", rule }),
            cas_md5: "c32ab5951a0460cb3dd1724bdc4f00f2",
            limits: Limits { quotas: None, ..LIMITS },
            ..publish
        }),
        Command::Remove(Remove {
            at_ms: 2,
            limits: LIMITS,
            name: NAME,
            gray: "beta",
            source_user: "nacos",
            source_ip: "10.0.0.1",
        }),
        Command::CreateNamespace(namespace),
        Command::UpdateNamespace(namespace),
        Command::DeleteNamespace { id: "dev" },
        Command::SweepHistory { before_ms: 3 },
        Command::SetCapacity(CapacityDraft { at_ms: 4, scope: Scope::Group, id: "G", sizes }),
        Command::Identity(IdentityChange::CreateFirstAdmin { hash: Secret("$2a$10$x") }),
        Command::Identity(IdentityChange::CreateUser { name: "u", hash: Secret("$2a$10$x") }),
        Command::Identity(IdentityChange::SetPassword { name: "u", hash: Secret("$2a$10$x") }),
        Command::Identity(IdentityChange::DeleteUser { name: "u" }),
        Command::Identity(IdentityChange::AddRole { role: "r", user: "u" }),
        Command::Identity(IdentityChange::RemoveRole { role: "r", user: "" }),
        Command::Identity(IdentityChange::AddPermission {
            role: "r",
            resource: "dev:*:*",
            action: PermissionAction::ReadWrite,
        }),
        Command::Identity(IdentityChange::RemovePermission {
            role: "r",
            resource: "dev:*:*",
            action: PermissionAction::Read,
        }),
        Command::Identity(IdentityChange::InitKey { key: &[1, 2, 3] }),
    ]
}

fn naming_examples() -> Vec<Command<'static>> {
    vec![
        Command::Naming(naming::NamingChange::Register {
            service: SERVICE,
            instance: EncodedInstance(ENCODED_HOST),
        }),
        Command::Naming(naming::NamingChange::Deregister {
            service: SERVICE,
            ip: "10.0.0.1",
            port: 80,
        }),
        Command::Naming(naming::NamingChange::SetHealth {
            changes: HealthChanges::new(HEALTH_CHANGES),
        }),
        Command::Naming(naming::NamingChange::Create {
            service: SERVICE,
            if_revision: 5,
            ephemeral: true,
            settings: SETTINGS,
        }),
        Command::Naming(naming::NamingChange::Update { service: SERVICE, settings: SETTINGS }),
        Command::Naming(naming::NamingChange::Remove { service: SERVICE, if_revision: 300 }),
        Command::Naming(naming::NamingChange::SetCluster { service: SERVICE, cluster: CLUSTER }),
        Command::Naming(naming::NamingChange::Edit {
            service: SERVICE,
            edit: EDIT,
            instances: InstanceRefs::new(INSTANCES),
        }),
        Command::Naming(naming::NamingChange::RemoveOverrides {
            service: SERVICE,
            instances: InstanceRefs::new(INSTANCES),
        }),
    ]
}

#[test]
fn commands_round_trip() {
    for command in example_commands() {
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
}

#[test]
fn truncated_padded_or_unknown_commands_are_rejected() {
    for command in example_commands() {
        let bytes = command.encode();
        for end in 0..bytes.len() {
            assert!(Command::decode(&bytes[..end]).is_err(), "{command:?} cut at {end}");
        }
        let mut long = bytes.to_vec();
        long.push(0);
        assert_eq!(Command::decode(&long), Err("unexpected trailing bytes"));
        long.pop();
        long[0] = 2;
        assert_eq!(Command::decode(&long), Err("unsupported command version"));
        long[0] = 1;
        long[1] = 200;
        assert_eq!(Command::decode(&long), Err("unknown command type"));
    }
}

/// Invariant: the log of a released version stays readable, so these bytes must never change.
#[test]
fn config_encoding_matches_released_format() {
    let remove = example_commands().remove(2).encode();
    assert_eq!(
        &remove[..],
        b"\x01\x02\x02\x0a\xe8\x07\x80\x80\x80\x80\x04\x01\xa0\x8d\x06\xc8\x01\x80\xa0\x06\
          \x06a.yaml\x01G\x06public\x04beta\x05nacos\x0810.0.0.1"
    );
}

#[test]
fn publish_uses_the_with_comment_opcode_only_if_it_has_a_comment() {
    let Command::Publish(publish) = example_commands()[0] else { panic!("not a publish") };
    let plain = Command::Publish(publish);
    let commented = Command::Publish(Publish { comment: "why", ..publish });
    let (plain_bytes, bytes) = (plain.encode(), commented.encode());
    assert!(plain_bytes.starts_with(b"\x01\x01") && plain_bytes.ends_with(b"\x03::1\x01x"));
    assert_eq!(bytes, [&b"\x01\x08"[..], &plain_bytes[2..], b"\x03why"].concat());
    assert_eq!(Command::decode(&bytes), Ok(commented));
    assert!(Command::decode(&bytes[..plain_bytes.len()]).is_err());
}

/// The released encodings of services and persistent instances must never change.
#[test]
fn naming_command_encodings_match_released_format() {
    const SERVICE_KEY: &[u8] = b"\x06public\x01G\x01s";
    let mut register = b"\x01\x11\x01".to_vec();
    register.extend_from_slice(SERVICE_KEY);
    register.push(ENCODED_HOST.len() as u8);
    register.extend_from_slice(ENCODED_HOST);
    let mut health = b"\x01\x11\x03".to_vec();
    health.push(HEALTH_CHANGES.len() as u8);
    health.extend_from_slice(HEALTH_CHANGES);
    let with = |before: &[u8], after: &[u8]| [before, SERVICE_KEY, after].concat();
    let settings = b"\0\0\0\x3f\x02{}\x02{}";
    let expected = [
        register,
        with(b"\x01\x11\x02", b"\x0810.0.0.1\x50"),
        health,
        with(b"\x01\x11\x04", &[b"\x05\x01", &settings[..]].concat()),
        with(b"\x01\x11\x05", settings),
        with(b"\x01\x11\x06", b"\xac\x02"),
        with(b"\x01\x11\x07", b"\x01c\x50\x01\x0e{\"type\":\"TCP\"}\x02{}"),
        with(
            b"\x01\x11\x08",
            b"\x02\x0b\0\0\0\0\0\0\0\x40\x09{\"a\":\"b\"}\x14\x01\x0810.0.0.1\x50\x07DEFAULT\x07",
        ),
        with(b"\x01\x11\x09", b"\x14\x01\x0810.0.0.1\x50\x07DEFAULT\x07"),
    ];
    for (command, expected) in naming_examples().iter().zip(expected) {
        assert_eq!(command.encode(), expected, "{command:?}");
    }
}

proptest! {
    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes in vec(any::<u8>(), 0..300), kind in 0u8..20) {
        let _ = Command::decode(&bytes);
        let mut bytes = bytes;
        bytes.splice(..0, [VERSION, kind]);
        let _ = Command::decode(&bytes);
    }

    #[test]
    fn decoding_corrupted_command_never_panics(
        which in 0usize..26, at in any::<usize>(), byte: u8
    ) {
        let mut bytes = example_commands()[which].encode().to_vec();
        let at = at % bytes.len();
        bytes[at] = byte;
        let _ = Command::decode(&bytes);
    }
}

#[test]
fn trim_has_its_own_encoding_from_version_11() {
    let trim = HistoryTrim { bytes_max: 5, rows_max: 3, truncated_until_ms: 300 };
    let command = Command::TrimHistory(trim);
    let bytes = b"\x01\x0b\x05\x03\xac\x02";

    assert_eq!(command.encode(), &bytes[..]);
    assert_eq!(Command::decode(bytes), Ok(command));
}
