//! The rules for the records that the steps import: one user, and new videos of that user.
use model::cluster::import::{Import, ImportResult, OldRecord};
use model::engine::command::Reply;
use model::error::Rejection;
use model::privacy::visibility::UserState;
use model::time::Timestamp;
use model::video::Publish;

use super::Oracle;

impl Oracle {
    pub(super) fn import(&mut self, it: &Import, stamp: Timestamp) -> Reply {
        self.is_import = true;
        let results = it
            .records
            .iter()
            .map(|it| self.import_one(it.clone(), stamp));
        let results = results
            .map(|it| it.unwrap_or_else(ImportResult::Rejected))
            .collect();
        self.is_import = false;
        Reply::Imported { results }
    }

    fn import_one(
        &mut self,
        record: OldRecord,
        stamp: Timestamp,
    ) -> Result<ImportResult, Rejection> {
        match (record, self.imported) {
            (OldRecord::User(_), Some(_)) => return Ok(ImportResult::Known),
            (OldRecord::Video(it), _) if self.imported_videos.contains(&it.old) => {
                return Ok(ImportResult::Known);
            }
            (OldRecord::User(it), None) => {
                self.imported = Some(self.add_user(&it.name, &it.password_hash, None)?);
            }
            (OldRecord::Video(it), Some(author))
                if self.standing(author).state != UserState::Deleted =>
            {
                let publish = Publish {
                    title: it.title,
                    video: it.video,
                    cover: it.cover,
                    ..Publish::default()
                };
                let reply = self.publish(author, &publish, stamp)?;
                self.imported_videos.insert(it.old);
                if matches!(reply, Reply::Published { published, .. } if published.0 >= stamp.0 + 1_000)
                {
                    return Ok(ImportResult::Late);
                }
            }
            _ => return Err(Rejection::UserNotFound),
        }
        Ok(ImportResult::Taken)
    }
}
