//! Subscribes home cores to services.
//!
//! While the rebuilds of a large list are paused, its new subscribers wait, and share the next
//! build. They never get the previous one, which may lack an acknowledged write. Their interest is
//! recorded at once, and their replies precede those of later subscriptions and queries.

use crate::key::{Core, Home};
use crate::limits::SUBSCRIBERS_WAITING_MAX;
use crate::message::effect::Effect;
use crate::message::{CoreReply, SubscribeRequest};
use crate::naming::services::ServiceId;
use crate::owner::context::Context;
use crate::owner::requests::empty_view;

/// A recorded subscription whose reply has not been sent.
#[derive(Debug)]
pub struct Subscriber {
    from: Core,
    request: SubscribeRequest,
    id: ServiceId,
    may_be_outdated: bool,
    /// Whether the service had subscribers before, whose push needs the same build.
    shares_build: bool,
}

impl Subscriber {
    /// Records the interest of the core `from`.
    pub fn register(cx: &mut Context<'_>, from: Core, request: SubscribeRequest) -> Self {
        debug_assert_eq!(
            cx.env.map.owner(&request.service).0,
            cx.env.core,
            "another core's service"
        );
        let (id, _) = cx.services.get_or_create(&request.service, cx.now.unix_ms);
        cx.services.attach_sources(cx.now, id);

        let may_be_outdated =
            request.age_ms.is_some() && cx.services.defer_revision(cx.now, cx.env, id);
        if let Some(age_ms) = request.age_ms.filter(|_| !may_be_outdated) {
            cx.services.bump_for_subscriber(cx.now, cx.env, id, age_ms);
        }

        let service = cx.services.get(id).expect("indexed services exist");
        let shares_build = service.is_watched();
        service.subscribed_cores.insert(from);
        if request.is_eager {
            service.eager_cores.insert(from);
        }
        Self { from, request, id, may_be_outdated, shares_build }
    }

    /// Replies with the service's latest state, which is built if necessary.
    pub fn into_reply(self, cx: &mut Context<'_>) -> CoreReply {
        let SubscribeRequest { waiter, service: key, filter, .. } = self.request;
        let context = cx.env.view_context();
        let view = match cx.services.get(self.id) {
            Some(service) if self.shares_build => service.paced_view(cx.now.tick_ms, context),
            Some(service) => service.view(context),
            None => {
                let revision = cx.services.revision_for_missing_service(cx.now.unix_ms);
                empty_view(&key, revision, context)
            }
        };

        CoreReply::Subscribed {
            waiter,
            service: key,
            filter,
            view,
            may_be_outdated: self.may_be_outdated,
            awaits_mirror: cx.services.withhold_if_incomplete(self.id),
        }
    }
}

/// The subscribers that wait for a build, in the order of their requests.
#[derive(Debug, Default)]
pub struct WaitingSubscribers {
    /// Each subscriber, with the monotonic time of its build.
    waiting: Vec<(u64, Subscriber)>,
    /// The subscribers that have waited so far.
    pub delayed: u64,
    /// The lists that were built early, because too many subscribers waited.
    pub overflows: u64,
}

impl WaitingSubscribers {
    /// Returns the reply, unless the subscriber has to wait. Earlier replies are added to `out`.
    pub fn reply_or_wait(
        &mut self,
        cx: &mut Context<'_>,
        subscriber: Subscriber,
        out: &mut Vec<Effect>,
    ) -> Option<CoreReply> {
        let service = cx.services.get_ref(subscriber.id);
        if let Some(build_ms) = service.and_then(|it| it.next_build_ms(cx.now.tick_ms)) {
            if self.waiting.len() < SUBSCRIBERS_WAITING_MAX {
                self.delayed += 1;
                self.waiting.push((build_ms, subscriber));
                return None;
            }
            self.overflows += 1;
        }

        self.reply_for_service(cx, subscriber.id, out);
        Some(subscriber.into_reply(cx))
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The next time at which [`Self::send_due_replies`] has work.
    pub fn next_build_ms(&self) -> Option<u64> {
        self.waiting.iter().map(|(build_ms, _)| *build_ms).min()
    }

    pub fn send_due_replies(&mut self, cx: &mut Context<'_>, out: &mut Vec<Effect>) {
        let now_ms = cx.now.tick_ms;
        while let Some((_, due)) = self.waiting.iter().find(|(build_ms, _)| *build_ms <= now_ms) {
            self.reply_for_service(cx, due.id, out);
        }
    }

    /// Replies to all subscribers that wait for one service.
    pub fn reply_for_service(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        out: &mut Vec<Effect>,
    ) {
        for (_, subscriber) in self.waiting.extract_if(.., |(_, it)| it.id == id) {
            let to = Home(subscriber.from);
            out.push(Effect::CoreReply { to, core_reply: subscriber.into_reply(cx) });
        }
    }
}
