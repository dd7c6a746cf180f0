//! The form that settles the push queue for alerts.
use serde::{Deserialize, Serialize};

use super::Form;
use crate::social::push::{Lane, SettlePushes};

#[derive(Deserialize)]
pub(in crate::engine) struct SettleAlertPushes(SettlePushes);

impl Form for SettleAlertPushes {
    type Command = SettlePushes;

    fn encode(it: &SettlePushes) -> Option<impl Serialize> {
        (it.lane == Lane::Alerts).then_some(it)
    }

    fn decode(self) -> SettlePushes {
        SettlePushes {
            lane: Lane::Alerts,
            ..self.0
        }
    }
}
