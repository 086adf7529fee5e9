//! Example commands for the tests that cover all resource kinds.

use crate::codec::Writer;
use crate::durable::command::Command;
use crate::durable::naming::{
    Change, ClusterDraft, EditDraft, Form, InstanceRef, InstanceRefs, Mode, Named, SettingsDraft,
};
use crate::key::Core;
use crate::naming::host::{Host, Ids};
use crate::naming::services::NO_SELECTOR;
use crate::time::Now;
use bytes::Bytes;
use nacre_proto::naming::Instance;

pub const SERVICE: Named<'static> = Named { namespace: "public", group: "g", service: "s" };

pub fn commands() -> Vec<Bytes> {
    let (service, ip, port) = (SERVICE, "127.0.0.1", 1);
    let instance = Instance { ip: Some(ip.into()), port: port.into(), ..Instance::default() };
    let now = Now { tick_ms: 0, unix_ms: 0 };
    let mut form = Writer::default();
    Host::new(&instance, &service.key(), &mut Ids::new(Core(0)), now).write_form(&mut form);
    let form = form.finish();
    let texts = SettingsDraft { protect_threshold_bits: 0, metadata: "{}", selector: NO_SELECTOR };
    let cluster = ClusterDraft {
        name: "DEFAULT",
        check_port: 2,
        use_instance_port: false,
        checker: r#"{"type":"NONE"}"#,
        metadata: "{}",
    };
    let edit =
        EditDraft { mode: Mode::Patch, weight_bits: None, enabled: Some(false), metadata: None };
    let places =
        InstanceRef::list([InstanceRef { ip, port, cluster: "DEFAULT", seen: 0 }].into_iter());
    let changes = [
        Change::Create { service, seen: 0, ephemeral: false, texts },
        Change::Register { service, instance: Form(&form) },
        Change::SetCluster { service, cluster },
        Change::Edit { service, edit, places: InstanceRefs::of(&places) },
    ];
    changes.map(|change| Command::Naming(change).encode()).into()
}
