//! Checks the filter of legal holds, their copies, and the owners of replaced blobs.
use super::Audit;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::hold::{self, HoldFilter};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let recounted = match audit.totals.level {
        level::V0_14.. => HoldFilter::of(audit.view)?,
        _ => HoldFilter::default(),
    };
    let stored = audit.totals.held;
    audit.compare(|| "totals held".to_owned(), &stored, &recounted);
    copies(audit)?;
    files(audit)
}

fn copies<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let view = audit.view;
    let mut previous = None;
    for entry in view.list((), None) {
        let (key @ key::KeptCopy { user, tag, .. }, copy) = entry?;
        let name = |what| format!("{} {what}", key::describe(&key.encode()));
        audit.compare(|| name("checksum"), &tag, &copy.tag());
        let is_readable = copy.describe_value().is_some();
        audit.compare(|| name("is readable"), &is_readable, &true);
        if previous.replace(user) != Some(user) && !hold::is_purge_queued(view, user)? {
            let claim = "a legal hold, or the purge after its release";
            audit.expect_that(&key, &key::LegalHold { user }, claim, |_| true)?;
        }
    }
    Ok(())
}

fn files<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::ReplacedOf>((), None) {
        let (source, record) = entry?;
        let key::ReplacedOf { user, key } = source.clone();
        let name = || format!("{} file", key::describe(&source.encode()));
        audit.compare(name, &record.file.key, &key);
        audit.expect(&source, &key::ReplacedOwner { key: key.clone() }, user)?;
        audit.expect_that(&source, &key::ReplacedBlob { key }, "a time", |_| true)?;
        audit.expect_that(&source, &key::UserById { user }, "a user", |_| true)?;
    }
    for entry in audit.view.list::<key::ReplacedOwner>((), None) {
        let (source, user) = entry?;
        let key = source.key.clone();
        audit.expect_that(&source, &key::ReplacedOf { user, key }, "a file", |_| true)?;
    }
    Ok(())
}
