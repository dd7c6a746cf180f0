//! A video gets its renditions from one attempt only, however often its job is claimed.
use std::collections::BTreeMap;

use model::key::{self, Key};
use model::media::Rendition;
use model::overlay::Changes;
use model::record::{Record, Video};

#[derive(Default)]
pub(super) struct Jobs {
    /// By the key of a video. Each attempt stores its files under new keys.
    finished: BTreeMap<Vec<u8>, Vec<Rendition>>,
}

impl Jobs {
    pub(super) fn finished(&self) -> u64 {
        self.finished.len() as u64
    }

    pub(super) fn on_commit(&mut self, changes: &Changes) -> Result<(), String> {
        for (key, value) in changes {
            let Some(value) = value
                .as_ref()
                .filter(|_| key.first() == Some(&key::VideoById::TAG))
            else {
                continue;
            };
            let media = Video::decode(value)
                .map_err(|fault| fault.to_string())?
                .media;
            let Some(new) = media.map(|it| it.renditions).filter(|it| !it.is_empty()) else {
                continue;
            };
            let first = self
                .finished
                .entry(key.clone())
                .or_insert_with(|| new.clone());
            if *first != new {
                return Err(format!(
                    "{} got {first:?}, and then {new:?}",
                    key::describe(key)
                ));
            }
        }
        Ok(())
    }
}
