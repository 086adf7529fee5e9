//! Judges the results of a rollout's metric conditions, for each service by itself.

use nacre_shards::config::change::Change;
use nacre_shards::config::change::condition::Condition;
use nacre_shards::config::change::finding::{Finding, FindingCode};
use nacre_shards::config::change::metrics::{MetricResult, Reading, ServiceReading};
use nacre_shards::config::change::record::Coverage;
use std::collections::BTreeMap;

/// An older result counts as missing data.
const AGE_MS_MAX: u64 = 30_000;

/// A violation must last for the bake time, within these bounds. They outlast one failed scrape at
/// Prometheus' usual intervals, which are 15 s to 1 minute.
const VIOLATION_MS_MIN: u64 = 20_000;
const VIOLATION_MS_MAX: u64 = 65_000;

pub(super) enum Verdict {
    Holds,
    NoData(Finding),
    /// A condition is violated, but may still recover.
    Pending(Finding),
    Failed(Finding),
}

/// The keys are a condition and a subject.
#[derive(Debug, Default)]
pub(super) struct MetricHistory {
    /// Each value is [`Coverage::was_violated`].
    covered: BTreeMap<(u32, u64), bool>,
    violated_since_ms: BTreeMap<(u32, u64), u64>,
}

impl MetricHistory {
    pub fn new(coverage: &[Coverage]) -> Self {
        let covered = coverage.iter().map(|it| ((it.condition, it.subject), it.was_violated));
        Self { covered: covered.collect(), ..Self::default() }
    }

    pub fn coverage(&self) -> impl Iterator<Item = Coverage> {
        self.covered.iter().map(|(&(condition, subject), &was_violated)| Coverage {
            condition,
            subject,
            was_violated,
        })
    }

    pub fn judge(
        &mut self,
        change: &Change,
        result: Option<&MetricResult>,
        now_ms: u64,
    ) -> Verdict {
        let no_data = |text: &String, reason: &str| {
            Verdict::NoData(Finding::new(FindingCode::NoMetrics, &[text, &reason]))
        };
        let conditions = change.conditions();
        let result = result
            .filter(|it| it.stage == change.progress.stage && now_ms <= it.asked_ms + AGE_MS_MAX);
        let Some(result) = result else {
            return conditions.first().map_or(Verdict::Holds, |it| no_data(it, "no result yet"));
        };

        self.record(result);
        if result.stage == 0 {
            return Verdict::Holds;
        }
        if let Some(verdict) = self.find_violation(change, result) {
            return verdict;
        }

        for (index, text) in (0..).zip(conditions) {
            let mut readings = result.readings.iter().filter(|it| it.condition == index);
            for ServiceReading { subject, name, reading, .. } in readings.clone() {
                match reading {
                    Reading::Unknown(reason) => return no_data(text, reason),
                    Reading::Empty if self.covered.contains_key(&(index, *subject)) => {
                        return no_data(text, &format!("the result for {name} is empty"));
                    }
                    _ => {}
                }
            }
            if !readings.any(|it| it.reading == Reading::Holds) {
                return no_data(text, "the result is empty");
            }
        }
        Verdict::Holds
    }

    fn record(&mut self, result: &MetricResult) {
        let previous = std::mem::take(&mut self.violated_since_ms);
        for ServiceReading { condition, subject, is_service, reading, .. } in &result.readings {
            let key = (*condition, *subject);
            let since_ms = previous.get(&key).copied();

            // A service is exempt only if it is known to have had no data before the change.
            let (is_covered, since_ms) = match reading {
                Reading::Holds => (true, None),
                Reading::Violated(_) => (true, since_ms.or(Some(result.asked_ms))),
                Reading::Empty => (false, since_ms),
                Reading::Unknown(_) => (result.stage == 0, since_ms),
            };
            // An application also lacks its instance while it starts or stops.
            if is_covered && (*is_service || result.stage == 0) {
                *self.covered.entry(key).or_default() |= result.stage == 0 && since_ms.is_some();
            }
            self.violated_since_ms
                .extend(since_ms.filter(|_| result.stage > 0).map(|ms| (key, ms)));
        }
    }

    fn find_violation(&self, change: &Change, result: &MetricResult) -> Option<Verdict> {
        let bake_ms = change.bake_ms();
        let mut pending = None;
        for ServiceReading { condition, subject, name, reading, .. } in &result.readings {
            let Reading::Violated(value) = reading else { continue };
            let text = change.conditions().get(*condition as usize)?;
            let value = format!("{value} ({name})");
            let finding = Finding::new(FindingCode::ConditionViolated, &[text, &value]);

            let key = &(*condition, *subject);
            let range_ms = Condition::parse(text).map_or(0, |it| it.range_seconds() * 1_000);
            let recovery_ms =
                if self.covered.get(key) == Some(&true) { bake_ms.max(range_ms) } else { 0 };
            let allowed_ms =
                bake_ms.clamp(VIOLATION_MS_MIN, VIOLATION_MS_MAX).saturating_add(recovery_ms);
            if result.asked_ms >= self.violated_since_ms[key].saturating_add(allowed_ms) {
                return Some(Verdict::Failed(finding));
            }
            pending.get_or_insert(Verdict::Pending(finding));
        }
        pending
    }
}
