//! Passes the components of a running node to the HTTP API, the admin socket and the background jobs.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::Https;
use api::operator::Operator;
use jobs::Job;
use jobs::approvals::Approver;
use jobs::purge::Purger;
use jobs::remixes::RemixReviewer;
use jobs::rotation::KeyRotation;
use jobs::schedule::PublishScheduled;
use jobs::sweeps::ExpirySweep;
use model::id::NodeId;
use raft::leader_placement::LeaderPlacement;
use yin_backup::erasure::EraseFiles;
use yin_backup::job::BackupJob;
use yin_backup::rollback;
use yin_backup::scrub::{Scrub, corrupt};
use yin_backup::source::BackupSource;
use yin_data::disk_space::UploadDisks;

use super::RunningNode;
use crate::admin::area::AdminArea;
use crate::admin::clock_witness::{self, ConfirmClocks};
use crate::admin::context::{AdminContext, AdminState};
use crate::admin::{community, erasure};
use crate::config::settings::Config;
use crate::membership::address::FollowOwnName;
use crate::membership::certificates::{RenewCertificate, UpdateAccess};
use crate::membership::feature_level;
use crate::membership::jobs::{ConfirmAddress, Membership, StoreAddresses};
use crate::membership::leadership::PlaceLeader;
use crate::membership::reachability::Reachability;
use crate::membership::seal::{NewKeys, SealExchange};
use crate::rpc::gossip_reporter::GossipReporter;
use crate::serve::http_api::{self, ApiDependencies, HttpApi, UpdateReadiness};
use crate::serve::reopen;
use crate::telemetry::traffic::report::{self, ReportTraffic};

impl RunningNode {
    pub(super) fn api_dependencies(&self, config: &Config) -> ApiDependencies {
        ApiDependencies {
            node: NodeId(self.identity.node),
            cluster_id: self.identity.cluster_id.clone(),
            config: config.clone(),
            bucket: self.bucket.clone(),
            cache: self.cache.clone(),
            data: self.directory.path().to_owned(),
            replica: self.replica.for_clients(),
            oidc: self.oidc.clone(),
            logins: self.services.logins.clone(),
            clock: self.clock.clone(),
            edge: self.services.edge.edge.clone(),
            members: self.gossip.members(),
            draining: self.draining.subscribe(),
            load: self.load.clone(),
            traces: self.services.traces.requests.clone(),
            cover_worker: self.cover_worker.clone(),
        }
    }

    /// Connects the search index and the media cache with those of other nodes.
    pub(super) fn connect_to_peers(&self, api: &api::App) {
        let services = &self.services;
        let members = || self.gossip.members();
        let network = self.network.clone();
        let endpoint = self.endpoint.clone();
        services.search.connect(&api.search, network, members());
        services
            .slices
            .connect(api, self.replica.for_clients(), endpoint, members());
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
                integrity: self.bucket.integrity.clone(),
                video_archive: self.tasks.backups.video_archive.clone(),
            },
            settings: self.services.settings.backup_options(),
            members: self.gossip.members(),
            started: self.started,
        }
    }

    fn scrub(&self) -> Scrub {
        Scrub {
            source: self.backup_job().source,
            sweeper: self.sweeper.clone(),
            cache: self.cache.clone(),
        }
    }

    pub(super) fn admin_context(&self, config: &Config, https: Option<Https>) -> AdminContext {
        AdminContext {
            cluster_id: self.identity.cluster_id.clone(),
            me: NodeId(self.identity.node),
            directory: self.directory.clone(),
            replica: self.replica.clone(),
            network: self.network.clone(),
            members: self.gossip.members(),
            bucket: self.bucket.clone(),
            sweeper: self.sweeper.clone(),
            cache: self.cache.clone(),
            scrub: self.scrub(),
            site_bucket: self.services.site_bucket.clone(),
            budget: config.budget.clone(),
            disks: UploadDisks::new(self.directory.path(), &config.storage),
            public_url: config.api.public_url.clone(),
            reserve: self.reserve.clone(),
            state: self.stores.state.clone(),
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
            oidc: self.oidc.clone(),
            jobs: self.runner.clone(),
            cover_worker: self.cover_worker.clone(),
        }
    }

    /// Starts the jobs that connect this node to its peers. They propose no command, so they run at any feature level.
    pub(super) fn spawn_peer_jobs(&self, config: &Config, http: SocketAddr) {
        let membership = || self.membership();
        let mut jobs = vec![
            StoreAddresses::job(membership()),
            membership().watch_members(),
            membership().find_cluster(self.gossip.clone(), config.cluster.join.clone()),
            self.gossip_reporter(config, http).job(),
            UpdateAccess::job(self.replica.clone(), self.endpoint.clone()),
        ];
        jobs.extend(self.address_jobs(config));
        self.runner
            .spawn(jobs, &self.tasks.tracker, &self.tasks.stop);
    }

    pub(super) fn spawn_jobs(&self, config: &Config, http_api: &HttpApi, state: &AdminState) {
        let tasks = &self.tasks.tracker;
        let stop = &self.tasks.stop;
        let mut jobs = self.jobs(config, http_api);
        if let Some(admin) = state.running().cloned() {
            jobs.push(crate::admin::rotation::deferred_job(admin.clone()));
            let area = Arc::new(AdminArea {
                state: state.clone(),
                admin,
            });
            // The job keeps the area until the node stops.
            http_api
                .app
                .set_operator(&(area.clone() as Arc<dyn Operator>));
            jobs.push(area.job());
        }
        self.runner.spawn(jobs, tasks, stop);
        // Backups have their own scheduler, and their health is replicated.
        let backups = self.tasks.backups.clone();
        tasks.spawn(backups.run(self.backup_job(), stop.clone()));
    }

    /// Returns the background jobs of a node that serves.
    fn jobs(&self, config: &Config, http_api: &HttpApi) -> Vec<Box<dyn Job>> {
        let me = NodeId(self.identity.node);
        let replica = || self.replica.clone();
        let feeds = || http_api.feeds.clone();
        let mut jobs = vec![
            feature_level::store_job(replica(), self.directory.clone(), self.identity.level),
            self.membership()
                .follow_plan(SealExchange(self.services.admission.clone())),
            Box::new(PlaceLeader {
                replica: replica(),
                observer: self.observer.clone(),
                placement: LeaderPlacement::default(),
            }),
            self.services.settings.job(http_api.app.clone()),
            Box::new(ExpirySweep {
                replica: replica(),
                interval: Duration::from_secs(30),
                limit: 1_000,
            }),
            PublishScheduled::job(replica(), self.clock.clone()),
            Box::new(Purger::new(replica(), Duration::from_secs(1), 50)),
            Box::new(Approver { replica: replica() }),
            Box::new(RemixReviewer {
                replica: replica(),
                interval: Duration::from_secs(1),
                limit: 50,
            }),
            self.bucket.sweep_job(self.sweeper.clone()),
            ReportTraffic::job(me, replica(), feeds()),
            report::track_hour(me, replica(), self.clock.clone(), feeds()),
            self.services.traces.job(self.gossip.members()),
            self.stores.clone().metrics_job(),
            self.stores.clone().compaction_job(replica()),
            EraseFiles::job(
                self.backup_job().source,
                self.services.settings.backup_options(),
            ),
            erasure::metrics_job(replica(), self.services.settings.clone()),
            Box::new(UpdateReadiness {
                health: http_api.health.clone(),
                draining: self.draining.subscribe(),
            }),
        ];
        jobs.extend(self.key_jobs());
        let media_jobs_max = config.budget.media_jobs;
        jobs.extend(api::background::jobs(&http_api.app, media_jobs_max));
        jobs.push(jobs::freshness::job(replica()));
        let members = self.gossip.members();
        let directory = self.directory.clone();
        jobs.extend(self.services.edge.jobs(members, replica(), directory));
        jobs.extend(self.storage_jobs(config));
        jobs.push(community::metrics_job(replica()));
        let witnesses = clock_witness::Servers {
            ca: self.tasks.acme.as_ref().map(crate::acme::Acme::directory),
            access: self.tasks.backups.access.clone(),
            own_names: own_names(config),
        };
        jobs.push(ConfirmClocks::job(me, replica(), witnesses));
        let acme = self.tasks.acme.iter();
        jobs.extend(acme.flat_map(|it| it.jobs(&self.services.admission)));
        jobs
    }

    fn storage_jobs(&self, config: &Config) -> Vec<Box<dyn Job>> {
        let members = || self.gossip.members();
        let integrity = self.bucket.integrity.clone();
        let disks = UploadDisks::new(self.directory.path(), &config.storage);
        let mut jobs = Vec::from_iter(self.bucket.check_job());
        jobs.push(reopen::job(
            self.stores.state.clone(),
            self.directory.clone(),
            self.tasks.moved.clone(),
        ));
        jobs.push(self.services.site_bucket.clone().job(members()));
        jobs.push(disks.clone().probe_job(self.replica.disk().clone()));
        jobs.push(self.bucket.reclaim_job(self.sweeper.clone(), disks));
        jobs.push(rollback::job(
            self.backup_job().source,
            self.tasks.moved.clone(),
        ));
        jobs.extend(self.scrub().jobs(&self.bucket));
        jobs.push(corrupt::job(integrity, self.network.clone(), members()));
        jobs.extend(self.bucket.local.as_ref().and_then(|it| it.job()));
        jobs
    }

    fn address_jobs(&self, config: &Config) -> impl Iterator<Item = Box<dyn Job>> {
        let own = &self.tasks.own_address;
        let moved = || self.tasks.moved.clone();
        let jobs = [
            // A sole voter would record its loopback address in the membership.
            (!own.is_waiting()).then(|| ConfirmAddress::job(self.membership())),
            own.job(self.membership(), moved()),
            FollowOwnName::job(&config.cluster, self.endpoint.clone(), moved()),
        ];
        jobs.into_iter().flatten()
    }

    fn key_jobs(&self) -> [Box<dyn Job>; 3] {
        let exchange = SealExchange(self.services.admission.clone());
        [
            Box::new(RenewCertificate {
                node: self.services.admission.clone(),
                endpoint: self.endpoint.clone(),
                state: self.stores.state.clone(),
            }),
            exchange.clone().fetch_job(),
            Box::new(KeyRotation {
                replica: self.replica.clone(),
                generator: Box::new(NewKeys {
                    exchange,
                    attempted: None,
                }),
            }),
        ]
    }

    fn membership(&self) -> Membership {
        Membership {
            me: NodeId(self.identity.node),
            address: self.address,
            replica: self.replica.clone(),
            network: self.network.clone(),
            directory: self.directory.clone(),
            members: self.gossip.members(),
            observer: self.observer.clone(),
            reachability: Reachability {
                replica: self.replica.clone(),
                endpoint: self.endpoint.clone(),
            },
            retired: self.tasks.retired.clone(),
            misplaced: self.tasks.misplaced.clone(),
        }
    }

    fn gossip_reporter(&self, config: &Config, http: SocketAddr) -> GossipReporter {
        let (http_url, url_source) = http_api::own_url(config, http, self.address);
        GossipReporter {
            network: self.network.clone(),
            gossip: self.gossip.clone(),
            replica: self.replica.clone(),
            reserve: self.reserve.clone(),
            integrity: self.bucket.integrity.clone(),
            load: self.load.clone(),
            http_url,
            url_source,
            cluster_name: config.cluster.own_name(),
            zone: config.cluster.zone_or(&self.identity.zone),
            is_voteless: !config.cluster.may_vote,
            is_extra_voter: config.cluster.may_vote && config.cluster.extra_voter,
            transcoding_problem: http_api::transcoding_problem(config, &self.cover_worker),
            draining: self.draining.subscribe(),
        }
    }
}

fn own_names(config: &Config) -> Vec<String> {
    let url = config
        .api
        .public_url
        .as_deref()
        .and_then(|it| reqwest::Url::parse(it).ok());
    let host = url.and_then(|it| Some(it.host_str()?.trim_matches(['[', ']']).to_owned()));
    let domains = config.https.acme.domains.iter().cloned();
    domains.chain(host).collect()
}
