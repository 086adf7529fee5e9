//! Two replicas that apply the same commands. One of them can restart from its records.

use crate::config::change::plan::{Plan, Stage};
use crate::config::change::policy::Policy;
use crate::config::change::selection::ClientId;
use crate::config::change::step::Step;
use crate::config::change::{Actor, Change, ChangeAction, Extras};
use crate::config::gray::Labels;
use crate::config::md5::Md5;
use crate::config::rules::ConfigSettings;
use crate::durable::Table;
use crate::durable::answer::CommandReply;
use crate::durable::batch::BatchBuilder;
use crate::durable::changes::contents;
use crate::durable::changes::request::{ChangeOperation, ChangeRef, ChangeRequest};
use crate::durable::state::ReplicatedState;
use crate::durable::test_disk::{self, Disk};
use crate::key::ConfigName;
use crate::time::Now;
use crate::validate::config::{self, Caller};
use bytes::Bytes;
use nacre_proto::code::Code;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};
use nacre_proto::text::Pairs;
use std::sync::Arc;

pub type Outcome = Result<(), Code>;

pub fn name(data_id: &str) -> ConfigName<'_> {
    ConfigName { data_id, group: "g", namespace: "n" }
}

/// A policy for the data IDs that start with `p`. Each user has one role, named after the user.
pub fn policy(approvals: u32) -> Policy {
    Policy {
        name: "production".into(),
        group: "*".into(),
        data_id: "p*".into(),
        approvals,
        approver_roles: Vec::new(),
        bypass_roles: vec!["oncall".into()],
        exempt_users: vec!["robot".into()],
        minimum_stages: Vec::new(),
    }
}

pub const BAKE_SECONDS: u32 = 3;

pub fn rollout_plan() -> Option<Plan> {
    let stages =
        [(1, 0), (0, 50), (0, 100)].map(|it| Stage::new(it.0, it.1, BAKE_SECONDS).unwrap());
    Some(Plan { stages: stages.into(), ..Plan::default() })
}

pub struct Replicas {
    pub states: [ReplicatedState; 2],
    pub records: Disk,
    /// The ID in new commands. 0 makes them commands of cluster version 5.
    pub cluster: u64,
    /// Each change command, for fixtures.
    pub commands: Vec<Bytes>,
    /// Sent with the next change command.
    pub extras: Extras,
}

impl Replicas {
    /// Creates each config with the content `0`, and then sets the approval policy.
    pub fn new(data_ids: &[&str], policy: Policy) -> Self {
        let states = [(); 2].map(|()| ReplicatedState::new(Arc::default()));
        let mut replicas = Self {
            states,
            records: Disk::new(),
            cluster: 1,
            commands: Vec::new(),
            extras: Extras::default(),
        };
        data_ids.iter().for_each(|data_id| replicas.write_config("", data_id, "0", &[]).unwrap());
        replicas.request("admin", ChangeOperation::SetPolicy { policy }, &[]).unwrap();
        replicas
    }

    pub fn apply(&mut self, command: &[u8]) -> Outcome {
        let [first, second] = self.states.each_mut().map(|state| {
            let mut records = Vec::new();
            (state.apply(1, command, &mut records), records, state.swap_tables())
        });
        assert_eq!(first, second, "the replicas diverge");
        if let CommandReply::Rejected(rejection) = first.0 {
            assert_eq!(first.1, [], "a rejected command changes nothing");
            return Err(rejection.code);
        }
        test_disk::store(&mut self.records, first.1);
        Ok(())
    }

    pub fn restart(&mut self) {
        self.states[1] = test_disk::reload(&self.records);
        let [first, second] = self.states.each_ref().map(|state| state.tables());
        assert_eq!(first.changes().namespaces, second.changes().namespaces);
        assert_eq!(first.budget().usage().get("n"), second.budget().usage().get("n"));
    }

    /// Encodes a publish, or a deletion if the content is empty.
    fn encode(&self, user: &str, data_id: &str, content: &str, fields: &[(&str, &str)]) -> Bytes {
        let caller = Caller { client_ip: "::1", user, now: Now { unix_ms: 1, tick_ms: 1 } };
        let [data_id, group, tenant] = [data_id, "g", "n"].map(|part| Some(part.into()));
        let settings = ConfigSettings::default();
        if content.is_empty() {
            let request = ConfigRemoveRequest { data_id, group, tenant, tag: None };
            return config::removal_command(&request, &Default::default(), &settings, caller)
                .unwrap();
        }
        let addition = Pairs(fields.iter().map(|it| (it.0.into(), it.1.into())).collect());
        let content = Some(content.into());
        let request = ConfigPublishRequest {
            data_id,
            group,
            tenant,
            content,
            addition,
            ..Default::default()
        };
        config::publish(&request, None, self.states[0].tables(), &settings, caller).unwrap()
    }

    pub fn write_config(
        &mut self,
        user: &str,
        data_id: &str,
        content: &str,
        fields: &[(&str, &str)],
    ) -> Outcome {
        self.apply(&self.encode(user, data_id, content, fields))
    }

    /// `user` is `NAME`, `api-token:CREATOR[/NUMBER]`, or either one with `#PROVIDER_ID`.
    pub fn request(&mut self, user: &str, operation: ChangeOperation, batch: &[u8]) -> Outcome {
        let (user, provider_id) = user.split_once('#').unwrap_or((user, ""));
        let token = user.strip_prefix("api-token:");
        let actor = Actor {
            user: user.into(),
            roles: vec![user.into()],
            ip: "::1".into(),
            token_creator: token.and_then(|name| name.split('/').next()).map(Into::into),
            provider_id: provider_id.into(),
        };

        let request = ChangeRequest {
            namespace: "n".into(),
            at_ms: 2,
            closed_bytes_max: 1 << 20,
            actor,
            comment: "why".into(),
            operation,
            cluster: self.cluster,
            finding: None,
            extras: std::mem::take(&mut self.extras),
        };
        let command = request.encode(batch);
        self.commands.push(command.clone());
        self.apply(&command)
    }

    /// Saves a draft of (data ID, content) pairs, based on the current contents.
    pub fn save_draft(
        &mut self,
        user: &str,
        replaces: Option<&Change>,
        items: &[(&str, &str)],
        plan: Option<Plan>,
    ) -> Result<Change, Code> {
        let mut builder = BatchBuilder::default();
        for (data_id, content) in items {
            let base = self.non_gray_content(data_id).map(|content| Md5::digest(&content));
            builder.add_write(base, &self.encode(user, data_id, content, &[]));
        }
        let batch = builder.finish("n", "", None);
        let digest = contents::change_digest(&batch, &plan);
        let replaces = replaces.map(|it| ChangeRef { id: it.id, digest: it.digest });
        self.request(user, ChangeOperation::Save { replaces, digest, plan }, &batch)?;
        Ok(replaces.map_or_else(|| self.changes().pop().unwrap(), |it| self.change(it.id)))
    }

    pub fn apply_action(&mut self, user: &str, change: &Change, action: ChangeAction) -> Outcome {
        let target = ChangeRef { id: change.id, digest: change.digest };
        self.request(
            user,
            ChangeOperation::Act { target, action, stage: change.progress.stage },
            &[],
        )
    }

    pub fn apply_step(&mut self, change: &Change, step: Step) -> Outcome {
        self.request(
            "",
            ChangeOperation::Step { id: change.id, revision: change.revision(), step },
            &[],
        )
    }

    pub fn changes(&self) -> Vec<Change> {
        self.states[1].tables().changes().all().map(|stored| stored.change.clone()).collect()
    }

    pub fn change(&self, id: u64) -> Change {
        self.states[1].tables().changes().get("n", id).unwrap().change.clone()
    }

    pub fn non_gray_content(&self, data_id: &str) -> Option<String> {
        Some(self.states[1].tables().get(name(data_id))?.formal.as_ref()?.content().into_owned())
    }

    pub fn served_content(&self, data_id: &str, ip: &str) -> Option<String> {
        self.content_for(data_id, &client(ip))
    }

    pub fn content_for(&self, data_id: &str, client: &ClientId) -> Option<String> {
        let [first, second] = self.states.each_ref().map(|it| it.tables().get(name(data_id)));
        assert_eq!(first, second);

        let labels = Labels { source_ip: client.source, ..Labels::new(&client.address, None) };
        Some(first?.variant_for(labels)?.content().into_owned())
    }
}

pub fn client(address: &str) -> ClientId {
    ClientId { address: address.into(), source: None }
}

pub fn plan(sizes: &[(u32, u32)], bake_seconds: u32) -> Plan {
    let stages = sizes.iter().map(|it| Stage::new(it.0, it.1, bake_seconds).unwrap());
    Plan { stages: stages.collect(), ..Plan::default() }
}

pub fn assert_matches_fixture(replicas: &Replicas, fixture: &str) {
    let commands = replicas.commands.iter().map(|it| format!("command {}\n", hex::encode(it)));
    let records =
        replicas.records.iter().filter(|it| [Table::Change, Table::Gray].contains(&it.0.0));
    let records = records.map(|((table, key), value)| {
        format!("{table:?} {} {}\n", hex::encode(key), hex::encode(value))
    });
    let lines: String = commands.chain(records).collect();
    assert!(lines == fixture, "\n{lines}");
}
