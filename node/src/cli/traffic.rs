//! `yin traffic`: prints feed requests by hour and location.
use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;

use crate::admin::traffic::{PlaceInfo, TrafficResponse};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};

/// Characters of the longest bar.
const BAR_WIDTH: u64 = 40;

#[derive(Debug, Args)]
pub(crate) struct TrafficArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Number of days to sum, including today; at most 30.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=30))]
    pub(crate) days: u64,
}

pub(crate) async fn run(flags: &TrafficArgs) -> Result<()> {
    let path = format!("/traffic?days={}", flags.days);
    let traffic: TrafficResponse = client::get(&flags.admin.data, &path).await?;
    output::print(&flags.admin, &traffic, text)
}

/// Draws a bar for each hour of the day, and lists the cities with most feeds.
fn text(traffic: &TrafficResponse) -> String {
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
        table(bars),
    );
    if traffic.total == 0 {
        return text;
    }
    let cities = traffic.cities.iter();
    let mut rows: Vec<[String; 2]> = cities.map(|it| [name(it), it.feeds.to_string()]).collect();
    let listed: u64 = traffic.cities.iter().map(|it| it.feeds).sum();
    let rest = traffic.total.saturating_sub(listed + traffic.unknown);
    for (name, feeds) in [("other locations", rest), ("unknown", traffic.unknown)] {
        if feeds > 0 {
            rows.push([name.to_owned(), feeds.to_string()]);
        }
    }
    text.push_str("\n\n");
    text.push_str(&table(rows));
    if traffic.unknown == traffic.total {
        text.push_str(
            "\nnote: no locations are known. Install a GeoIP database on each node: see `admin.city_data` in yin.toml",
        );
    }
    text
}

/// Returns the parts of the name that are known, the smallest first: `Jinan, Shandong, CN`.
fn name(place: &PlaceInfo) -> String {
    let parts = [&place.city, &place.region, &place.country].map(String::as_str);
    let known = parts.into_iter().filter(|part| !part.is_empty());
    known.collect::<Vec<_>>().join(", ")
}

/// Returns a bar proportional to `feeds / most`. It is empty only for zero.
fn bar(feeds: u64, most: u64) -> String {
    let scaled = feeds.saturating_mul(BAR_WIDTH).div_ceil(most.max(1));
    "█".repeat(usize::try_from(scaled).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use jiff::tz::TimeZone;
    use model::cluster::traffic::{Place, Traffic, TrafficSummary};

    use super::*;
    use crate::admin::traffic::summarize;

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
        let shape = summarize(&summary(), 0, 21, &zone);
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
        let shape = summarize(&summary(), 0, 23, &TimeZone::UTC);
        let text = text(&shape);
        let rows = text.lines().filter(|line| !line.ends_with(":00  0"));
        let rows: Vec<&str> = rows.collect();
        expect![[r#"
            80 feeds in 1 day, by hour in UTC
            01:00  20  ██████████████
            22:00  60  ████████████████████████████████████████

            Lyon, FR              35
            Jinan, Shandong, CN   30
            Yantai, Shandong, CN  10
            other locations       2
            unknown               3"#]]
        .assert_eq(&rows.join("\n"));
        assert_eq!(text.matches(":00 ").count(), 24, "{text}");
    }

    #[test]
    fn without_city_data_the_chart_reports_what_to_do() {
        let mut shape = summarize(&TrafficSummary::default(), 0, 23, &TimeZone::UTC);
        assert!(!text(&shape).contains("city_data"));
        shape.total = 5;
        shape.unknown = 5;
        assert!(text(&shape).contains("city_data"));
    }
}
