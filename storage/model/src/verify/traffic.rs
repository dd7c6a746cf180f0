//! Checks the totals of feed requests by hour and location.
use super::Audit;
use crate::cluster::traffic::kept_hours;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let last = *kept_hours(audit.totals.clock).end();
    for entry in audit.view.list::<key::FeedTraffic>((), None) {
        let (key, traffic) = entry?;
        let of = format!("feeds of hour {} at node {}", key.hour, key.node);
        audit.compare(|| of.clone(), &traffic.total, &traffic.recount());
        // Such an entry would stay for longer than 30 days.
        audit.compare(|| format!("{of}: its hour"), &key.hour, &key.hour.min(last));
    }
    Ok(())
}
