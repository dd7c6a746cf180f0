//! Checks the totals: if one were too low, an id would be assigned twice.
use super::Audit;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::Member>((), None) {
        entry?;
        audit.seen.nodes += 1;
    }
    for entry in audit.view.list::<key::ConfiguredAt>((), None) {
        let (key, change) = entry?;
        audit.seen.revision += 1;
        let revision = key.revision.0;
        let name = change.name;
        let setting = key::Configured { name };
        audit.expect_that(
            &key,
            &setting,
            "a value with this or a later revision",
            move |setting| setting.revision >= revision,
        )?;
    }
    for entry in audit.view.list::<key::Configured>((), None) {
        let (key, setting) = entry?;
        let change = key::ConfiguredAt {
            revision: key::Newest(setting.revision),
        };
        let name = key.name.clone();
        audit.expect_that(&key, &change, "the change to this value", move |change| {
            change.name == name && change.new == setting.value
        })?;
    }
    compare(audit)
}

fn compare<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let stored = audit.totals.clone();
    let mut seen = audit.seen.clone();
    let bootstrapped = audit.view.read(&key::ClusterIdentity {})?;
    let has_branched = audit.view.has(&key::CurrentTimeline {})?;
    if has_branched {
        seen.nodes = seen.nodes.max(stored.nodes);
    }
    // A new timeline skips ids. Restores before timelines did, too.
    if has_branched || bootstrapped.is_some_and(|identity| identity.epoch > 1) {
        seen.users = seen.users.max(stored.users);
        seen.videos = seen.videos.max(stored.videos);
        seen.messages = seen.messages.max(stored.messages);
    }
    // Deleted objects of these kinds stay as stubs, so each total is the number of objects.
    audit.compare(
        || "total number of users".to_owned(),
        &stored.users,
        &seen.users,
    );
    audit.compare(
        || "total number of videos".to_owned(),
        &stored.videos,
        &seen.videos,
    );
    audit.compare(
        || "total number of messages".to_owned(),
        &stored.messages,
        &seen.messages,
    );
    audit.compare(
        || "total number of nodes".to_owned(),
        &stored.nodes,
        &seen.nodes,
    );
    audit.compare(
        || "revision of the settings".to_owned(),
        &stored.revision,
        &seen.revision,
    );
    audit.compare(
        || "newest publish time".to_owned(),
        &stored.newest,
        &seen.newest,
    );
    // Here the latest object may be deleted, so the total must only not be too low.
    let comments = stored.comments.max(seen.comments);
    audit.compare(
        || "total number of comments".to_owned(),
        &stored.comments,
        &comments,
    );
    let sequence = stored.sequence.max(seen.sequence);
    audit.compare(
        || "sequence number of likes and follows".to_owned(),
        &stored.sequence,
        &sequence,
    );
    Ok(())
}
