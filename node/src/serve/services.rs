//! The RPC services that this node offers to its peers, besides those of the replica. Service numbers are
//! permanent: see DESIGN.md.
use std::sync::Arc;

use anyhow::Result;
use transport::endpoint::Endpoint;
use transport::network::Handlers;
use yin_backup::scrub::corrupt;
use yin_backup::site_bucket::SiteBucket;
use yin_data::bucket::MonitoredBucket;

use crate::acme::{HTTPS_KEY, KeyHandler};
use crate::admin::logs::{LOGS, LogHandler};
use crate::config::settings::Config;
use crate::membership::admission::{ADMIT, ClusterAdmission, HELLO, HelloHandler};
use crate::membership::certificates::{RENEW, RenewalHandler};
use crate::membership::reachability::{DIAL, Reachability};
use crate::membership::seal::{SEAL, SealExchange};
use crate::rpc::edge::{ClusterEdge, ROUND_TRIPS};
use crate::rpc::logins::{ClusterLogins, LOGINS};
use crate::rpc::search::{SEARCH, SearchHandler};
use crate::rpc::slices::{SLICES, SliceHandler};
use crate::settings::ClusterSettings;
use crate::telemetry::logs::disk;
use crate::telemetry::traces::cluster::ClusterTraces;

/// The parts of this node that work together with the same parts of other nodes.
pub(crate) struct ClusterServices {
    pub(crate) admission: ClusterAdmission,
    pub(crate) logins: ClusterLogins,
    pub(crate) edge: ClusterEdge,
    pub(crate) search: Arc<SearchHandler>,
    pub(crate) slices: Arc<SliceHandler>,
    pub(crate) traces: ClusterTraces,
    pub(crate) settings: ClusterSettings,
    pub(crate) site_bucket: SiteBucket,
}

impl ClusterServices {
    /// Makes them, and adds their services to those of the replica.
    pub(crate) fn add(
        handlers: &mut Handlers,
        config: &Config,
        bucket: &MonitoredBucket,
        admission: ClusterAdmission,
        endpoint: &Arc<Endpoint>,
    ) -> Result<Self> {
        let replica = &admission.replica;
        let network = &admission.network;
        let logins = ClusterLogins::new(replica, network);
        let edge = ClusterEdge::new(network);
        let traces = ClusterTraces::add(handlers, &config.trace, replica, network)?;
        let settings = ClusterSettings::new(&config.api, bucket, replica, network);
        let site_bucket = SiteBucket::new(
            &admission.cluster_id,
            replica,
            bucket,
            admission.directory.clone(),
            network.clone(),
        );
        let search = Arc::<SearchHandler>::default();
        let slices = Arc::<SliceHandler>::default();
        let reachability = Reachability {
            replica: replica.clone(),
            endpoint: Arc::clone(endpoint),
        };
        let hello = HelloHandler {
            replica: replica.clone(),
            endpoint: Arc::clone(endpoint),
            reachability: reachability.clone(),
            last_logged: Default::default(),
        };
        let logs = LogHandler {
            folder: admission.directory.path().join(disk::FOLDER),
        };
        let services = [
            ADMIT.handler(Arc::new(admission.clone())),
            HELLO.handler(Arc::new(hello)),
            DIAL.handler(Arc::new(reachability)),
            SEAL.handler(Arc::new(SealExchange(admission.clone()))),
            RENEW.handler(Arc::new(RenewalHandler(admission.clone()))),
            HTTPS_KEY.handler(Arc::new(KeyHandler(admission.clone()))),
            LOGINS.handler(Arc::new(logins.clone())),
            ROUND_TRIPS.handler(Arc::new(edge.clone())),
            SEARCH.handler(search.clone()),
            SLICES.handler(slices.clone()),
            LOGS.handler(Arc::new(logs)),
            settings.service(),
            corrupt::service(bucket.integrity.clone()),
        ];
        handlers.requests.extend(services);
        handlers.requests.extend(site_bucket.clone().services());
        Ok(Self {
            admission,
            logins,
            edge,
            search,
            slices,
            traces,
            settings,
            site_bucket,
        })
    }
}
