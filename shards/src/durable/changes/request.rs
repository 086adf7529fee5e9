//! The Raft command that modifies a config change (a draft or rollout) or an approval policy.

use crate::codec::fields::{encoded, read_extended, write_extended};
use crate::codec::{DecodeError, Reader, Writer};
use crate::config::change::check::CheckReport;
use crate::config::change::finding::Finding;
use crate::config::change::plan::Plan;
use crate::config::change::policy::Policy;
use crate::config::change::step::Step;
use crate::config::change::{Actor, ChangeAction, Digest, Extras};

encoded! {
    /// Identifies a config change by its ID and by the digest for which the caller was authorized.
    #[derive(Copy)]
    pub struct ChangeRef {
        pub id: u64,
        pub digest: Digest,
    }
}

encoded! {
    pub enum ChangeOperation {
        SetPolicy { policy: Policy } = 1,
        DeletePolicy { name: String } = 2,
        /// Creates or edits a draft change. Its config writes are in the command's batch.
        Save { replaces: Option<ChangeRef>, digest: Digest, plan: Option<Plan> } = 3,
        /// A user's action on a config change. When advancing a rollout, `stage` is the one to end.
        Act { target: ChangeRef, action: ChangeAction, stage: u32 } = 4,
        /// A step in the rollout of change `id`, which had `revision` when the leader chose it.
        Step { id: u64, revision: u64, step: Step } = 5,
        /// A report of the runner of a rollout's check.
        Check { target: ChangeRef, report: CheckReport } = 6,
    }
}

encoded! {
    pub struct ChangeRequest {
        pub namespace: String,
        pub at_ms: u64,
        /// The namespace's oldest closed changes are evicted while their total size exceeds this.
        pub closed_bytes_max: u64,
        pub actor: Actor,
        pub comment: String,
        pub operation: ChangeOperation,
    }
    added {
        /// The ID of the proposing cluster. It is 0 only in commands of cluster version 5, which
        /// are applied by the rules of that version.
        pub cluster: u64,
        /// The gate's explanation of a step. `comment` is its English text.
        pub finding: Option<Finding>,
        /// The overrides and the check of a draft, or what the gate records with a step.
        pub extras: Extras,
    }
}

/// An encoded [`ChangeRequest`], and the encoded batch command of a draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangeCommand<'a> {
    request: &'a [u8],
    pub batch: &'a [u8],
}

impl<'a> ChangeCommand<'a> {
    pub fn new(request: &ChangeRequest, batch: &'a [u8], buffer: &'a mut Vec<u8>) -> Self {
        let mut writer = Writer::default();
        write_extended(request, &mut writer);
        *buffer = writer.finish();
        Self { request: buffer, batch }
    }

    pub fn namespace(&self) -> &'a str {
        Reader::new(self.request).text().expect("validated when it was decoded")
    }

    pub fn decode_request(&self) -> ChangeRequest {
        read_extended(Reader::new(self.request)).expect("validated when it was decoded")
    }

    pub(in crate::durable) fn write(&self, writer: &mut Writer) {
        writer.bytes(self.request);
        writer.bytes(self.batch);
    }

    pub(in crate::durable) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let (request, batch) = (reader.bytes()?, reader.bytes()?);
        read_extended::<ChangeRequest>(Reader::new(request)).map(|_| Self { request, batch })
    }
}
