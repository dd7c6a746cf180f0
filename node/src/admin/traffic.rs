//! The handler for `yin traffic` and `/traffic` on the admin port: feed requests by hour and location.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use jiff::tz::TimeZone;
use model::cluster::traffic::{self, KEPT_HOURS, Place, TrafficSummary};
use raft::clock::{Clock as _, SystemClock};
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};

use crate::admin::context::{AdminState, ReadyNode, failure, unavailable};

const TIMEOUT: Duration = Duration::from_secs(10);
const HOUR_S: u64 = 3_600;
/// How many countries, regions and cities are listed.
const LISTED: usize = 20;

#[derive(Debug, Deserialize)]
#[serde(default)]
pub(crate) struct TrafficQuery {
    /// 1 to 30. A day is the last 24 hours, including the current one.
    days: u64,
}

/// How many feeds clients got, summed over all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrafficResponse {
    /// IANA name of the time zone of all hours (`api.time_zone`).
    pub(crate) time_zone: String,
    pub(crate) total: u64,
    /// Feeds for addresses with an unknown location. Without a GeoIP database, this is the total.
    pub(crate) unknown: u64,
    /// Feeds for locations that are not counted separately.
    pub(crate) other: u64,
    /// Every hour, oldest first.
    pub(crate) hours: Vec<HourInfo>,
    /// The first 20, most feeds first. The same holds for the next two.
    pub(crate) countries: Vec<PlaceInfo>,
    pub(crate) regions: Vec<PlaceInfo>,
    pub(crate) cities: Vec<PlaceInfo>,
}

/// The feeds of one hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HourInfo {
    /// When it began, e.g. `2026-12-22T15:00+08:00`.
    pub(crate) start: String,
    pub(crate) feeds: u64,
}

/// The feeds of a country, a region or a city.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlaceInfo {
    pub(crate) country: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) region: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) city: String,
    pub(crate) feeds: u64,
}

impl Default for TrafficQuery {
    fn default() -> Self {
        Self { days: 1 }
    }
}

pub(crate) async fn show(
    State(state): State<AdminState>,
    Query(query): Query<TrafficQuery>,
    ReadyNode(admin): ReadyNode,
) -> Result<Json<TrafficResponse>, Response> {
    let hours = query.days.saturating_mul(24);
    if hours == 0 || hours > KEPT_HOURS {
        let reason = "`days` must be between 1 and 30: older data is deleted";
        return Err(failure(StatusCode::BAD_REQUEST, reason));
    }
    let zone = TimeZone::get(&state.time_zone).map_err(unavailable)?;
    let reading = admin.replica.read(Consistency::Local, TIMEOUT).await;
    let view = reading.map_err(unavailable)?.view;
    let present = traffic::hour_of(SystemClock.now());
    let first = (present + 1).saturating_sub(hours);
    let read = move || traffic::since(&view, first);
    let summary = tokio::task::spawn_blocking(read).await;
    let summary = summary.map_err(unavailable)?.map_err(unavailable)?;
    Ok(Json(summarize(&summary, first, present, &zone)))
}

pub(crate) fn summarize(
    summary: &TrafficSummary,
    first: u64,
    present: u64,
    zone: &TimeZone,
) -> TrafficResponse {
    // The clock of another node may be ahead.
    let newest = summary.hours.keys().next_back();
    let last = newest.map_or(present, |newest| present.max(*newest));
    let hours = (first..=last).map(|hour| HourInfo {
        start: local(hour, zone),
        feeds: summary.hours.get(&hour).copied().unwrap_or(0),
    });
    let traffic = &summary.traffic;
    TrafficResponse {
        time_zone: zone.iana_name().unwrap_or_default().to_owned(),
        total: traffic.total,
        unknown: traffic.unknown,
        other: traffic.other,
        hours: hours.collect(),
        countries: ranked(&traffic.places, |place| Place {
            country: place.country.clone(),
            ..Place::default()
        }),
        regions: ranked(&traffic.places, |place| Place {
            city: String::new(),
            ..place.clone()
        }),
        cities: ranked(&traffic.places, Place::clone),
    }
}

/// Formats the start of an hour in `zone`.
fn local(hour: u64, zone: &TimeZone) -> String {
    let second = i64::try_from(hour.saturating_mul(HOUR_S)).unwrap_or(i64::MAX);
    let start = jiff::Timestamp::from_second(second).unwrap_or(jiff::Timestamp::MAX);
    let start = start.to_zoned_datetime(zone.clone());
    start.strftime("%Y-%m-%dT%H:%M%:z").to_string()
}

/// Sums places that are the same after `part`, and returns those with most feeds.
fn ranked(places: &BTreeMap<Place, u64>, part: impl Fn(&Place) -> Place) -> Vec<PlaceInfo> {
    let mut sums: BTreeMap<Place, u64> = BTreeMap::new();
    for (place, feeds) in places {
        *sums.entry(part(place)).or_default() += feeds;
    }
    let mut ranked: Vec<(Place, u64)> = sums.into_iter().collect();
    ranked.sort_by_key(|(_, feeds)| std::cmp::Reverse(*feeds));
    let listed = ranked.into_iter().take(LISTED);
    let shapes = listed.map(|(place, feeds)| PlaceInfo {
        country: place.country,
        region: place.region,
        city: place.city,
        feeds,
    });
    shapes.collect()
}
