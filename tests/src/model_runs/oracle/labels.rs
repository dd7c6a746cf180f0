//! The oracle's rules for the labels that remixes inherit.
use model::moderation::Subject;
use model::privacy::visibility::{Labels, VideoState};

use super::{Oracle, Video};

const FLAGS: [fn(&mut Labels) -> &mut bool; 2] =
    [|it| &mut it.is_sensitive, |it| &mut it.is_ai_generated];

impl Video {
    pub(super) fn chosen_labels(&self) -> Labels {
        let mut labels = self.access.labels;
        let mut inherited = self
            .remix
            .as_ref()
            .map(|it| it.inherited)
            .unwrap_or_default();
        for flag in FLAGS {
            *flag(&mut labels) &= !*flag(&mut inherited);
        }
        labels
    }

    /// Records that its author has set `labels`.
    pub(super) fn choose(&mut self, mut labels: Labels) {
        if let Some(remix) = &mut self.remix {
            for flag in FLAGS {
                *flag(&mut remix.inherited) &= !*flag(&mut labels);
            }
        }
    }

    /// Follows the `current` labels of its sources at the feature level `level`.
    pub(super) fn inherit(&mut self, mut current: Labels, level: u32) {
        let remix = self.remix.as_mut().expect("it is a remix");
        for flag in FLAGS {
            let is_shown = flag(&mut self.access.labels);
            let is_inherited = flag(&mut remix.inherited);
            match (*flag(&mut remix.labels), *flag(&mut current)) {
                (false, true) if !*is_shown => (*is_shown, *is_inherited) = (true, level >= 15),
                (true, false) if *is_inherited => (*is_shown, *is_inherited) = (false, false),
                _ => {}
            }
        }
        remix.labels = current;
    }
}

impl Oracle {
    /// Follows a decision that has set the labels of `subject`. Those among `kept` stay if a source has them.
    pub(super) fn follow_label(&mut self, subject: Subject, mut kept: Labels) {
        let video = self
            .videos
            .iter_mut()
            .find(|it| subject == Subject::Video(it.id));
        if let Some(Video {
            access,
            remix: Some(remix),
            ..
        }) = video
            && access.state != VideoState::Deleted
            && self.level >= 15
        {
            for flag in FLAGS {
                let is_inherited =
                    *flag(&mut kept) && *flag(&mut remix.labels) && !*flag(&mut access.labels);
                *flag(&mut remix.inherited) = is_inherited;
                *flag(&mut access.labels) |= is_inherited;
            }
        }
    }
}
