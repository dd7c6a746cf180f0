//! Chooses commands about resumable uploads. Ids and sizes are so few that they often match.
use harness::rng::Rng;
use model::command::Operation;
use model::id::UserId;
use model::media::{Need, Properties, PublishVideo};
use model::privacy::{ShareVideo, Sharing};
use model::upload::{AppendUpload, CreateUpload, EndUpload, Piece, PublishUpload};
use model::visibility::Labels;

use super::{MINUTE_MS, Oracle, Steps};

impl Steps {
    pub(super) fn upload_operation(
        &mut self,
        rng: &mut Rng,
        oracle: &Oracle,
        me: UserId,
    ) -> Operation {
        let (upload, length) = (
            rng.below(2),
            rng.in_thousand(500).then(|| 10 * rng.below(3)),
        );
        let known = oracle.uploads.get(&(me, upload)).map(|it| it.offset);
        let offset = known.filter(|_| rng.in_thousand(900)).unwrap_or(0);
        let (tag, bytes, checksum) = (0, offset + 10 * rng.below(2), 0);
        let piece = rng.in_thousand(800).then_some(Piece {
            tag,
            bytes,
            checksum,
        });
        let (metadata, lifetime_ms) = (String::new(), rng.below(200 * MINUTE_MS));
        match rng.below(if known.is_some() { 10 } else { 2 }) {
            0 => CreateUpload {
                upload,
                length,
                metadata,
                lifetime_ms,
            }
            .into(),
            1..6 => AppendUpload {
                upload,
                offset,
                length,
                piece,
            }
            .into(),
            6 => EndUpload { upload }.into(),
            _ => {
                let properties = Properties {
                    width: 2,
                    height: 2,
                    duration_ms: 9,
                    need: Need::Nothing,
                };
                let video = PublishVideo {
                    publish: self.publish(rng),
                    properties,
                    needs_cover: false,
                };
                let video = ShareVideo {
                    video,
                    sharing: Sharing::default(),
                    labels: Labels::default(),
                };
                PublishUpload { upload, video }.into()
            }
        }
    }
}
