//! The options of a write, as words of a command that the user can paste.

use crate::args::WriteModeArgs;
use crate::change::admin::format_stage;
use crate::change::proposal;
use crate::pasted::option;

impl WriteModeArgs {
    /// The options that write in the same way, but never as a dry run.
    pub(crate) fn to_options(&self) -> String {
        let seconds = |name, value: Option<u64>| option(name, value.map(|it| format!("{it}s")));

        let mut text = option("--comment", self.comment.as_ref());
        text += if self.proposal.propose { " --propose" } else { "" };
        text += if self.wait { " --wait" } else { "" };
        text += &seconds("--wait-timeout", self.wait.then_some(self.wait_timeout));

        let Some(plan) = proposal::plan(&self.proposal) else { return text };
        let stages = Vec::from_iter(plan.stages.iter().map(format_stage)).join(",");
        text += &option("--rollout", Some(stages));
        for service in plan.services {
            let name = format!("{}@@{}", service.group_name, service.service_name);
            text += &option("--watch-service", Some(name));
        }
        text.extend(plan.conditions.iter().map(|it| option("--condition", Some(it))));
        text += &seconds("--replace-timeout", plan.replace_seconds.map(u64::from));

        let check = &self.proposal.check;
        text += &option("--check", check.check.as_ref());
        text += &seconds("--check-delay", plan.check.then_some(check.check_delay.into()));
        text + &seconds("--check-timeout", plan.check.then_some(check.check_timeout.into()))
    }
}
