//! Applies the deletions, restrictions and revocations of a later history to a node's state.
use std::path::Path;

use anyhow::{Result, bail};
use model::privacy::journal;
use model::restore::{Comparison, keep_own_edits};
use raft::rebootstrap::ReplayTarget;
use storage::state::SharedView;
use tokio::task::block_in_place;
use yin_data::bucket::local::{self, VideoPlace};

use super::later::{Branch, LaterHistory};
use super::{Rollback, UNCOMPARED, Uncompared};
use crate::latest::{self, Repeat};
use crate::log_end::LogEnd;
use crate::new_cluster::{NewDirectory, Replayed};
use crate::plan::{self, Plan, Selection};
use crate::store::BackupStore;
use crate::throttle::Throttle;
use crate::{log_end, restore, videos};

impl Rollback<'_> {
    pub(super) async fn repeat_later(
        &self,
        own: &Replayed,
        later: &LaterHistory,
        work: &Path,
        summary: &mut Vec<String>,
    ) -> Result<()> {
        match later.branch {
            _ if self.repeat == Repeat::Nothing => {
                let store = later.root.folder(&self.identity.cluster_id);
                let entries = crate::journal::later_access(&store, own, summary).await;
                summary.extend(block_in_place(|| {
                    latest::repeat(own, entries, None, self.repeat, self.keeps_level)
                })?);
                Ok(())
            }
            Branch::AtEnd => self.repeat_in(own, later, work, summary).await,
            Branch::Earlier { index, .. } => {
                let selection = Selection {
                    timeline: Some(later.shared),
                    target: Some(ReplayTarget::Index(index)),
                    ..self.whole_cluster()
                };
                let (_, _directory, shared) = match build(
                    &later.root,
                    &selection,
                    &work.join("shared"),
                )
                .await
                {
                    Ok(built) => built,
                    Err(error) => {
                        let reason = format!(
                            "the last state that both histories share cannot be rebuilt ({error:#})"
                        );
                        self.tolerate(&reason, summary)?;
                        return self.repeat_journal(own, later, work, summary).await;
                    }
                };
                // The two histories give the same ids to different objects. The shared state has none of those.
                let base = shared.view()?;
                self.repeat_in(&shared, later, work, summary).await?;
                block_in_place(|| transfer(&base, &shared, own, self.keeps_level)).or_else(
                    |error| {
                        self.tolerate(
                            &format!("the two histories cannot be merged ({error:#})"),
                            summary,
                        )
                    },
                )
            }
            Branch::Unknown => {
                let reason =
                    "the location does not show where its history branched from this node's";
                self.tolerate(reason, summary)?;
                self.repeat_journal(own, later, work, summary).await
            }
        }
    }

    /// Repeats the later deletions and moderation decisions about what the node had when it began to serve. That needs
    /// no shared state.
    async fn repeat_journal(
        &self,
        own: &Replayed,
        later: &LaterHistory,
        work: &Path,
        summary: &mut Vec<String>,
    ) -> Result<()> {
        let Some(Uncompared { ids, .. }) = self.directory.load(UNCOMPARED)? else {
            return Ok(());
        };
        let view = own.view()?;
        let mut entries = Vec::new();
        match build(&later.root, &self.whole_cluster(), &work.join("latest")).await {
            Ok((_, _directory, latest)) => {
                let latest = latest.view()?;
                for entry in journal::entries(&latest, 1..=journal::length(&latest)?)? {
                    entries.extend((!journal::contains(&view, &entry)?).then_some(entry));
                }
            }
            Err(error) => {
                self.tolerate(
                    &format!("the latest state cannot be rebuilt ({error:#})"),
                    summary,
                )?;
                let store = later.root.folder(&self.identity.cluster_id);
                entries = crate::journal::later_than(&store, own).await?.0;
            }
        }
        entries.retain(|it| ids.cover(it.change));
        summary.extend(block_in_place(|| {
            latest::repeat(own, entries, None, self.repeat, self.keeps_level)
        })?);
        Ok(())
    }

    /// Repeats the later history in `state`, which belongs to it.
    async fn repeat_in(
        &self,
        state: &Replayed,
        later: &LaterHistory,
        work: &Path,
        summary: &mut Vec<String>,
    ) -> Result<()> {
        let store = later.root.folder(&self.identity.cluster_id);
        let (entries, mut gap) = crate::journal::later_than(&store, state).await?;
        let built = build(&later.root, &self.whole_cluster(), &work.join("latest")).await;
        let shortfall = match &built {
            Ok((plan, _, end)) => {
                let evidence = match plan.log_end {
                    LogEnd::Unrecorded(timeline) => {
                        log_end::check_journal(&store, timeline, end).await?
                    }
                    _ => plan.log_end.warning(),
                };
                plan.chain.shortfall.clone().or(evidence)
            }
            Err(error) => Some(format!("{error:#}")),
        };
        let shortfall = shortfall.map(|it| format!("the latest state cannot be rebuilt ({it})"));
        // An earlier state would undo what this node has.
        let built = built
            .ok()
            .filter(|(plan, ..)| plan.chain.end.index > state.moment.index);
        let view = built.as_ref().map(|it| it.2.view()).transpose()?;
        if let Some((.., latest)) = &built {
            // That state has the entries whose files retention has deleted.
            gap = crate::journal::later_than(&store, latest).await?.1;
        }
        for reason in [shortfall, gap].into_iter().flatten() {
            self.tolerate(&reason, summary)?;
        }
        summary.extend(block_in_place(|| {
            latest::repeat(state, entries, view.as_ref(), self.repeat, self.keeps_level)
        })?);
        // A replaced cover or avatar is a file that the copy lacks.
        if VideoPlace::is_local(self.directory) {
            let named = block_in_place(|| videos::named_by(&state.view()?))?;
            let blobs = local::open_blobs(self.directory)?;
            let missing = videos::restore(&named, &[], &store, &blobs).await?.len();
            if missing > 0 {
                summary.push(format!(
                    "{missing} video files are missing: `yin verify --blobs` lists them."
                ));
            }
        }
        Ok(())
    }

    fn whole_cluster(&self) -> Selection {
        Selection {
            cluster: Some(self.identity.cluster_id.clone()),
            ..Selection::default()
        }
    }
}

/// Builds a state of the location in the new directory `path`.
async fn build(
    root: &BackupStore,
    selection: &Selection,
    path: &Path,
) -> Result<(Plan, NewDirectory, Replayed)> {
    let throttle = Throttle::unlimited();
    let plan = plan::plan(root, selection, &throttle).await?;
    if let (Some(reason), Some(_)) = (&plan.chain.shortfall, selection.target) {
        bail!("{reason}");
    }
    let (directory, state) = restore::build(path, &plan, 0, &throttle).await?;
    Ok((plan, directory, state))
}

/// Applies to `own` what was repeated between the states `base` and `repeated`. Blocks.
fn transfer(
    base: &SharedView,
    repeated: &Replayed,
    own: &Replayed,
    keeps_level: bool,
) -> Result<()> {
    let later = repeated.state.read()?;
    let numbers = journal::length(base)? + 1..=journal::length(&later.view)?;
    own.repeat(&journal::entries(&later.view, numbers)?)?;
    let edits = keep_own_edits(base, &own.view()?, &later.view)?;
    repeated.state.commit(edits, later.marker)?;
    let repeated = &repeated.view()?;
    let mut comparison = Comparison::new(keeps_level);
    let mut read = own.state.read()?;
    while let Some(changes) =
        comparison.step_since(Some(base), &read.view, repeated, latest::COMPARED_AT_ONCE)?
    {
        own.state.commit(changes, read.marker)?;
        read = own.state.read()?;
    }
    Ok(())
}
