//! The state of the model store, for each subject.
mod logs;
mod people;
mod sets;
mod videos;

use harness::rng::Rng;

use crate::models::logs::Log;
use crate::models::people::{Graph, Unique};
use crate::models::sets::{Register, Set};
use crate::models::videos::{Blob, Pages, Visibility};
use crate::store::Model;
use crate::{SHOWN_MAX, Subject};

pub(crate) fn of(subject: Subject) -> Box<dyn Model> {
    match subject {
        Subject::Set => Box::new(Set::default()),
        Subject::Members => Box::new(Set {
            is_toggled: true,
            ..Set::default()
        }),
        Subject::Register => Box::new(Register::default()),
        Subject::Log | Subject::LongLog | Subject::Session => Box::new(Log {
            has_sessions: subject == Subject::Session,
            shown_max: (subject == Subject::LongLog).then_some(SHOWN_MAX),
            ..Log::default()
        }),
        Subject::Graph => Box::new(Graph::default()),
        Subject::Unique => Box::new(Unique::default()),
        Subject::Pages => Box::new(Pages::default()),
        Subject::Blob => Box::new(Blob::default()),
        Subject::Visibility => Box::new(Visibility::default()),
    }
}

fn key(rng: &mut Rng) -> String {
    ["k", "l"][rng.index(2)].to_owned()
}
