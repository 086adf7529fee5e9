//! Registers the queries of the controllers.

use crate::admin_channel::AdminQuery;
use crate::audience::counts::ListenerCountsQuery;
use crate::audience::gray::AudienceQuery;
use crate::context::Context;
use crate::drain::query::DeliveryQuery;
use crate::enforcement::EvidenceQuery;
use crate::failover::usage::UsageQuery;
use crate::health::monitor::NodeHealthQuery;
use crate::mirrors::{MirrorPageQuery, SitesQuery};
use crate::network_preview::SourcesQuery;
use crate::problems::presence::{LoginsQuery, PresenceQuery};
use crate::problems::{AddressesQuery, ProblemsQuery};
use crate::processes::survey::ProcessesQuery;
use crate::query::handler::QueryHandler;
use crate::rollout::local_survey::SurveyQuery;
use crate::timeline::queries::TimelineQuery;
use crate::timeline::sync::SyncQuery;
use crate::verified_passwords::{LearnPasswordsQuery, VerifiedPasswordsQuery};

/// The queries of this crate to which a node responds.
pub static QUERIES: &[QueryHandler<Context>] = &[
    QueryHandler::new::<AddressesQuery>(),
    QueryHandler::new::<AdminQuery>(),
    QueryHandler::new::<AudienceQuery>(),
    QueryHandler::new::<DeliveryQuery>(),
    QueryHandler::new::<EvidenceQuery>(),
    QueryHandler::new::<LearnPasswordsQuery>(),
    QueryHandler::new::<ListenerCountsQuery>(),
    QueryHandler::new::<LoginsQuery>(),
    QueryHandler::new::<MirrorPageQuery>(),
    QueryHandler::new::<NodeHealthQuery>(),
    QueryHandler::new::<PresenceQuery>(),
    QueryHandler::new::<ProblemsQuery>(),
    QueryHandler::new::<ProcessesQuery>(),
    QueryHandler::new::<SitesQuery>(),
    QueryHandler::new::<SourcesQuery>(),
    QueryHandler::new::<SurveyQuery>(),
    QueryHandler::new::<SyncQuery>(),
    QueryHandler::new::<TimelineQuery>(),
    QueryHandler::new::<UsageQuery>(),
    QueryHandler::new::<VerifiedPasswordsQuery>(),
];
