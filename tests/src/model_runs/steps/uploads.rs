//! Chooses commands about resumable uploads. Ids and sizes are so few that they often match.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::UserId;
use model::video::Publish;
use model::video::upload::{AppendUpload, CreateUpload, EndUpload, Piece};

use super::{MINUTE_MS, Oracle, Steps};

impl Steps {
    #[rustfmt::skip]
    pub(super) fn upload_operation(&mut self, rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
        let upload = rng.below(2);
        let length = rng.in_thousand(500).then(|| 10 * rng.below(3));
        let known = oracle.uploads.get(&(me, upload)).map(|it| it.offset);
        let offset = known.filter(|_| rng.in_thousand(900)).unwrap_or(0);
        let piece = rng.in_thousand(800).then(|| Piece { tag: 0, bytes: offset + 10 * rng.below(2), checksum: 0 });
        let added = rng.in_thousand(400).then_some(10);
        let lifetime_ms = rng.below(200 * MINUTE_MS);
        if oracle.uploads.get(&(me, upload)).is_some_and(|it| it.length == Some(it.offset)) && rng.in_thousand(500) {
            return Publish { upload: Some(upload), ..self.publish(rng) }.into();
        }
        match (rng.below(if known.is_some() { 6 } else { 2 }), self.privacy_operation(rng, oracle, me)) {
            (0, _) => CreateUpload { upload, length, metadata: String::new(), lifetime_ms }.into(),
            (_, Operation::Publish(video)) => Publish { upload: Some(upload), is_current: rng.in_thousand(500), ..video }.into(),
            (2, _) => EndUpload { upload }.into(),
            _ => AppendUpload { upload, offset, length, piece, added }.into(),
        }
    }
}
