//! Shows operators where and when clients get feeds: `yin traffic`, and `/traffic` on the admin port.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use jiff::tz::TimeZone;
use model::traffic::{self, KEPT_HOURS, Place, TrafficSummary};
use raft::clock::{Clock as _, SystemClock};
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};

use crate::admin::client;
use crate::admin::server::{AdminState, ReadyNode, failure, unavailable};
use crate::admin::table::table as text_table;
use crate::config::cli::TrafficArgs;

const WITHIN: Duration = Duration::from_secs(10);
const HOUR_S: u64 = 3_600;
/// How many countries, regions and cities are listed.
const LISTED: usize = 20;
/// Characters of the longest bar.
const BAR_WIDTH: u64 = 40;

#[derive(Debug, Deserialize)]
#[serde(default)]
pub(crate) struct TrafficQuery {
    /// 1 to 30. A day is the last 24 hours, the present one included.
    days: u64,
}

/// How many feeds clients got, summed over all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrafficShape {
    /// IANA name of the time zone of all hours (`api.time_zone`).
    pub(crate) time_zone: String,
    pub(crate) total: u64,
    /// Feeds for addresses of which no place is known. Without city data these are all.
    pub(crate) unknown: u64,
    /// Feeds for places that are not counted apart.
    pub(crate) other: u64,
    /// Every hour, oldest first.
    pub(crate) hours: Vec<HourShape>,
    /// The first 20, most feeds first. The same holds for the next two.
    pub(crate) countries: Vec<PlaceShape>,
    pub(crate) regions: Vec<PlaceShape>,
    pub(crate) cities: Vec<PlaceShape>,
}

/// The feeds of one hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HourShape {
    /// When it began, e.g. `2026-12-22T15:00+08:00`.
    pub(crate) start: String,
    pub(crate) feeds: u64,
}

/// The feeds of a country, a region or a city.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlaceShape {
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

/// # Errors
/// When the node does not answer.
pub(crate) async fn run(flags: &TrafficArgs) -> Result<()> {
    let path = format!("/traffic?days={}", flags.days);
    let traffic: TrafficShape = client::request(&flags.admin.data, &path, None::<&()>).await?;
    crate::print(&flags.admin, &traffic, table)
}

pub(crate) async fn show(
    State(state): State<AdminState>,
    Query(query): Query<TrafficQuery>,
    ReadyNode(admin): ReadyNode,
) -> Result<Json<TrafficShape>, Response> {
    let hours = query.days.saturating_mul(24);
    if hours == 0 || hours > KEPT_HOURS {
        let why = "`days` must be 1 to 30: older sums are deleted";
        return Err(failure(StatusCode::BAD_REQUEST, why));
    }
    let zone = TimeZone::get(&state.time_zone).map_err(unavailable)?;
    let reading = admin.replica.read(Consistency::Local, WITHIN).await;
    let view = reading.map_err(unavailable)?.view;
    let present = traffic::hour_of(SystemClock.now());
    let first = (present + 1).saturating_sub(hours);
    let read = move || traffic::since(&view, first);
    let summary = tokio::task::spawn_blocking(read).await;
    let summary = summary.map_err(unavailable)?.map_err(unavailable)?;
    Ok(Json(shape(&summary, first, present, &zone)))
}

fn shape(summary: &TrafficSummary, first: u64, present: u64, zone: &TimeZone) -> TrafficShape {
    // The clock of another node may be ahead.
    let newest = summary.hours.keys().next_back();
    let last = newest.map_or(present, |newest| present.max(*newest));
    let hours = (first..=last).map(|hour| HourShape {
        start: local(hour, zone),
        feeds: summary.hours.get(&hour).copied().unwrap_or(0),
    });
    let traffic = &summary.traffic;
    TrafficShape {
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

/// Returns the start of an hour as people in `zone` write it.
fn local(hour: u64, zone: &TimeZone) -> String {
    let second = i64::try_from(hour.saturating_mul(HOUR_S)).unwrap_or(i64::MAX);
    let start = jiff::Timestamp::from_second(second).unwrap_or(jiff::Timestamp::MAX);
    let start = start.to_zoned(zone.clone());
    start.strftime("%Y-%m-%dT%H:%M%:z").to_string()
}

/// Sums places that are the same after `part`, and returns those with most feeds.
fn ranked(places: &BTreeMap<Place, u64>, part: impl Fn(&Place) -> Place) -> Vec<PlaceShape> {
    let mut sums: BTreeMap<Place, u64> = BTreeMap::new();
    for (place, feeds) in places {
        *sums.entry(part(place)).or_default() += feeds;
    }
    let mut ranked: Vec<(Place, u64)> = sums.into_iter().collect();
    ranked.sort_by_key(|(_, feeds)| std::cmp::Reverse(*feeds));
    let listed = ranked.into_iter().take(LISTED);
    let shapes = listed.map(|(place, feeds)| PlaceShape {
        country: place.country,
        region: place.region,
        city: place.city,
        feeds,
    });
    shapes.collect()
}

/// Draws a bar for each hour of the day, and lists the cities with most feeds.
fn table(traffic: &TrafficShape) -> String {
    let mut by_time: BTreeMap<&str, u64> = BTreeMap::new();
    for hour in &traffic.hours {
        // `15:00` in `2026-12-22T15:00+08:00`
        let time = hour.start.get(11..16).unwrap_or(&hour.start);
        *by_time.entry(time).or_default() += hour.feeds;
    }
    let most = by_time.values().copied().max().unwrap_or(0);
    let bars = by_time.iter();
    let bars = bars.map(|(time, feeds)| [(*time).to_owned(), feeds.to_string(), bar(*feeds, most)]);
    let days = (traffic.hours.len() / 24).max(1);
    let mut text = format!(
        "{} feeds in {days} day{}, by hour in {}\n{}",
        traffic.total,
        if days == 1 { "" } else { "s" },
        traffic.time_zone,
        text_table(bars),
    );
    if traffic.total == 0 {
        return text;
    }
    let cities = traffic.cities.iter();
    let mut rows: Vec<[String; 2]> = cities.map(|it| [name(it), it.feeds.to_string()]).collect();
    let listed: u64 = traffic.cities.iter().map(|it| it.feeds).sum();
    let rest = traffic.total.saturating_sub(listed + traffic.unknown);
    for (name, feeds) in [("other places", rest), ("unknown", traffic.unknown)] {
        if feeds > 0 {
            rows.push([name.to_owned(), feeds.to_string()]);
        }
    }
    text.push_str("\n\n");
    text.push_str(&text_table(rows));
    if traffic.unknown == traffic.total {
        text.push_str(
            "\nnote: no place is known. Give each node city data: see `admin.city_data` in yin.toml",
        );
    }
    text
}

/// Returns the parts of the name that are known, the smallest first: `Jinan, Shandong, CN`.
fn name(place: &PlaceShape) -> String {
    let parts = [&place.city, &place.region, &place.country].map(String::as_str);
    let known = parts.into_iter().filter(|part| !part.is_empty());
    known.collect::<Vec<_>>().join(", ")
}

/// Returns a bar that is as long as `feeds` compared with `most`. It is empty only for none.
fn bar(feeds: u64, most: u64) -> String {
    let scaled = feeds.saturating_mul(BAR_WIDTH).div_ceil(most.max(1));
    "█".repeat(usize::try_from(scaled).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use model::traffic::Traffic;

    use super::*;

    fn summary() -> TrafficSummary {
        let place = |country: &str, region: &str, city: &str| Place {
            country: country.to_owned(),
            region: region.to_owned(),
            city: city.to_owned(),
        };
        let places = [
            (place("CN", "Shandong", "Jinan"), 30),
            (place("CN", "Shandong", "Yantai"), 10),
            (place("FR", "", "Lyon"), 35),
        ];
        TrafficSummary {
            hours: [(1, 20), (22, 60)].into(),
            traffic: Traffic {
                total: 80,
                unknown: 3,
                other: 2,
                places: places.into(),
            },
        }
    }

    #[test]
    fn places_are_summed_and_hours_are_local() {
        let zone = TimeZone::get("Asia/Kolkata").unwrap();
        let shape = shape(&summary(), 0, 21, &zone);
        assert_eq!(shape.hours.len(), 23, "one clock is ahead");
        assert_eq!(shape.hours[1].start, "1970-01-01T06:30+05:30");
        assert_eq!(shape.hours[1].feeds, 20);
        let countries = shape.countries.iter();
        let countries: Vec<_> = countries.map(|it| (name(it), it.feeds)).collect();
        assert_eq!(countries, [("CN".to_owned(), 40), ("FR".to_owned(), 35)]);
        assert_eq!(name(&shape.regions[0]), "Shandong, CN");
        assert_eq!(name(&shape.cities[0]), "Lyon, FR");
    }

    #[test]
    fn the_chart_has_a_row_for_each_hour_of_the_day() {
        let shape = shape(&summary(), 0, 23, &TimeZone::UTC);
        let text = table(&shape);
        let rows = text.lines().filter(|line| !line.ends_with(":00  0"));
        let rows: Vec<&str> = rows.collect();
        expect![[r#"
            80 feeds in 1 day, by hour in UTC
            01:00  20  ██████████████
            22:00  60  ████████████████████████████████████████

            Lyon, FR              35
            Jinan, Shandong, CN   30
            Yantai, Shandong, CN  10
            other places          2
            unknown               3"#]]
        .assert_eq(&rows.join("\n"));
        assert_eq!(text.matches(":00 ").count(), 24, "{text}");
    }

    #[test]
    fn without_city_data_the_chart_says_what_to_do() {
        let mut shape = shape(&TrafficSummary::default(), 0, 23, &TimeZone::UTC);
        assert!(!table(&shape).contains("city_data"));
        (shape.total, shape.unknown) = (5, 5);
        assert!(table(&shape).contains("city_data"));
    }
}
