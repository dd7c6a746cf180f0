//! Hands the parts of a running node to the HTTP API, the admin socket and the background tasks.
use std::net::SocketAddr;

use api::Https;
use model::id::NodeId;

use super::RunningNode;
use crate::admin::server::AdminContext;
use crate::backup::job::BackupJob;
use crate::backup::source::BackupSource;
use crate::config::settings::Config;
use crate::serve::background::BackgroundTasks;
use crate::serve::gossip_reporter::GossipReporter;
use crate::serve::http_api::{self, ApiDependencies, HttpApi};

impl RunningNode {
    pub(super) fn api_dependencies(&self, config: &Config) -> ApiDependencies {
        ApiDependencies {
            node: NodeId(self.identity.node),
            cluster_id: self.identity.cluster_id.clone(),
            config: config.clone(),
            bucket: self.bucket.clone(),
            data: self.directory.path().to_owned(),
            replica: self.replica.for_clients(),
            logins: self.services.logins.clone(),
            clock: self.clock.clone(),
            edge: self.services.edge.edge.clone(),
            members: self.gossip.members(),
            draining: self.draining.subscribe(),
            traces: self.services.traces.requests.clone(),
        }
    }

    pub(super) fn backup_job(&self) -> BackupJob {
        BackupJob {
            source: BackupSource {
                cluster_id: self.identity.cluster_id.clone(),
                me: NodeId(self.identity.node),
                stores: self.stores.clone(),
                directory: self.directory.clone(),
                replica: self.replica.clone(),
                blobs: self.bucket.blobs.clone(),
                reserve: self.reserve.clone(),
                access: self.tasks.backups.access.clone(),
            },
            settings: self.services.settings.clone(),
            members: self.gossip.members(),
            started: self.started,
        }
    }

    pub(super) fn admin_context(&self, https: Option<Https>) -> AdminContext {
        AdminContext {
            cluster_id: self.identity.cluster_id.clone(),
            me: NodeId(self.identity.node),
            directory: self.directory.clone(),
            replica: self.replica.clone(),
            network: self.network.clone(),
            members: self.gossip.members(),
            bucket: self.bucket.clone(),
            sweeper: self.sweeper.clone(),
            reserve: self.reserve.clone(),
            ca_certificate: self.identity.ca_certificate.0.clone(),
            address: self.address.to_string(),
            draining: self.draining.subscribe(),
            observer: self.observer.clone(),
            settings: self.services.settings.clone(),
            backups: self.tasks.backups.clone(),
            leave: self.tasks.leave.clone(),
            misplaced: self.tasks.misplaced.subscribe(),
            traces: self.services.traces.clone(),
            https,
        }
    }

    pub(super) fn spawn_background(&self, config: &Config, http: SocketAddr, http_api: &HttpApi) {
        let background = BackgroundTasks {
            me: NodeId(self.identity.node),
            address: self.address,
            replica: self.replica.clone(),
            network: self.network.clone(),
            directory: self.directory.clone(),
            members: self.gossip.members(),
            stop: self.tasks.stop.clone(),
            observer: self.observer.clone(),
            retired: self.tasks.retired.clone(),
            misplaced: self.tasks.misplaced.clone(),
        };
        let tasks = &self.tasks.tracker;
        let settings = self.services.settings.clone();
        let backups = self.tasks.backups.clone();
        tasks.spawn(backups.run(self.backup_job(), self.tasks.stop.clone()));
        let tuner = http_api.tuner.clone();
        tasks.spawn(settings.follow(tuner, self.tasks.stop.clone()));
        tasks.spawn(background.clone().keep_address_known());
        tasks.spawn(background.clone().store_level());
        tasks.spawn(background.clone().follow_plan());
        tasks.spawn(background.clone().follow_writes());
        tasks.spawn(background.clone().store_addresses());
        tasks.spawn(background.clone().sweep_expired());
        tasks.spawn(background.clone().report_traffic(http_api.feeds.clone()));
        tasks.spawn(
            background
                .clone()
                .keep_access_current(self.endpoint.clone()),
        );
        let (endpoint, admission) = (self.endpoint.clone(), self.services.admission.clone());
        tasks.spawn(
            background
                .clone()
                .keep_certificate_current(endpoint, admission),
        );
        let (gossip, join) = (self.gossip.clone(), config.cluster.join.clone());
        tasks.spawn(background.clone().find_cluster(gossip, join));
        let own_name = background.clone();
        tasks.spawn(own_name.follow_own_name(
            self.endpoint.clone(),
            config.cluster.clone(),
            self.tasks.moved.clone(),
        ));
        tasks.spawn(
            background
                .clone()
                .update_storage_metrics(self.stores.clone()),
        );
        let (health, draining) = (http_api.health.clone(), self.draining.subscribe());
        tasks.spawn(background.clone().update_readiness(health, draining));
        tasks.spawn(background.sweep_blobs(self.sweeper.clone(), self.bucket.clone()));
        tasks.spawn(self.bucket.clone().keep_checking(self.tasks.stop.clone()));
        let traces = self.services.traces.clone();
        tasks.spawn(traces.run(self.gossip.members(), self.tasks.stop.clone()));
        let (edge, members) = (self.services.edge.clone(), self.gossip.members());
        tasks.spawn(edge.run(members, self.tasks.stop.clone()));
        tasks.spawn(self.gossip_reporter(config, http, http_api).run());
    }

    fn gossip_reporter(
        &self,
        config: &Config,
        http: SocketAddr,
        http_api: &HttpApi,
    ) -> GossipReporter {
        let (http_url, url_source) = http_api::own_url(config, http, self.address);
        GossipReporter {
            gossip: self.gossip.clone(),
            replica: self.replica.clone(),
            reserve: self.reserve.clone(),
            load: http_api.load.clone(),
            clock: self.clock.clone(),
            http_url,
            url_source,
            cluster_name: config.cluster.own_name(),
            zone: config.cluster.zone_or(&self.identity.zone),
            is_voteless: !config.cluster.may_vote,
            draining: self.draining.subscribe(),
            stop: self.tasks.stop.clone(),
        }
    }
}
