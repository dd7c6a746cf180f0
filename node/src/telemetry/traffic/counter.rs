//! Counts this node's feed requests by hour and location. Client addresses are not retained.
use std::collections::BTreeMap;
use std::net::IpAddr;

use metrics::Counter;
use model::cluster::traffic::{PLACES_MAX, Place, ReportTraffic, Traffic};
use model::id::NodeId;
use parking_lot::Mutex;
use yin_data::random;

use crate::telemetry::traffic::cities::CityData;

/// The maximum number of places that are counted apart in the current hour. Only those with most feeds are reported.
const PLACES_COUNTED_MAX: usize = 1_000;
/// The maximum number of hours that wait for a report, for example while older builds still run. The oldest go first.
const HOURS_MAX: usize = 48;
/// The maximum number of places with a metric of their own. Later ones are counted as `other`.
const SERIES_MAX: usize = 100;

/// What this node has counted and the cluster may not know yet.
pub(crate) struct FeedCounter {
    cities: CityData,
    counts: Mutex<Counts>,
}

struct Counts {
    present_hour: u64,
    hours: BTreeMap<u64, HourCount>,
    metrics: PlaceMetrics,
}

/// The feeds of one hour.
struct HourCount {
    /// See [`ReportTraffic::part`].
    part: u64,
    traffic: Traffic,
    /// The total in the last report that the cluster has stored.
    reported: u64,
}

/// Counters for Prometheus. Their number is limited, because each is kept until this node stops.
struct PlaceMetrics {
    places: BTreeMap<Place, Counter>,
    unknown: Counter,
    other: Counter,
}

impl FeedCounter {
    /// Creates a counter. `hour` is the current one, since the Unix epoch.
    pub(crate) fn new(cities: CityData, hour: u64) -> Self {
        let counts = Counts {
            present_hour: hour,
            hours: BTreeMap::new(),
            metrics: PlaceMetrics {
                places: BTreeMap::new(),
                unknown: feeds_from("unknown", "", ""),
                other: feeds_from("other", "", ""),
            },
        };
        Self {
            cities,
            counts: Mutex::new(counts),
        }
    }

    /// Counts one feed for the client at this address.
    pub(crate) fn count(&self, client: IpAddr) {
        let place = self.cities.place(client);
        let mut counts = self.counts.lock();
        let hour = counts.present_hour;
        let count = counts.hours.entry(hour).or_insert_with(HourCount::new);
        count.traffic.count(place.as_ref(), PLACES_COUNTED_MAX);
        counts.metrics.of(place).increment(1);
    }

    /// Counts for this hour from now on.
    pub(crate) fn turn_to(&self, hour: u64) {
        let mut counts = self.counts.lock();
        if counts.present_hour == hour {
            return;
        }
        counts.present_hour = hour;
        for count in counts.hours.values_mut() {
            count.traffic = std::mem::take(&mut count.traffic).at_most(PLACES_MAX);
        }
        counts.forget_reported();
        while counts.hours.len() > HOURS_MAX {
            counts.hours.pop_first();
            tracing::warn!(
                "dropped one hour of traffic counts: the cluster could not store them for two days"
            );
        }
    }

    /// Returns what the cluster does not know yet, one report for each hour.
    pub(crate) fn news(&self, node: NodeId) -> Vec<ReportTraffic> {
        let counts = self.counts.lock();
        let news = counts.hours.iter().filter(|(_, count)| count.is_news());
        let reports = news.map(|(hour, count)| ReportTraffic {
            hour: *hour,
            node,
            part: count.part,
            traffic: count.traffic.clone().at_most(PLACES_MAX),
        });
        reports.collect()
    }

    /// Records that the cluster has stored this report.
    pub(crate) fn set_reported(&self, report: &ReportTraffic) {
        let mut counts = self.counts.lock();
        let count = counts.hours.get_mut(&report.hour);
        if let Some(count) = count.filter(|count| count.part == report.part) {
            count.reported = report.traffic.total;
        }
        counts.forget_reported();
    }
}

impl Counts {
    /// Drops past hours that are completely reported.
    fn forget_reported(&mut self) {
        let present = self.present_hour;
        self.hours
            .retain(|hour, count| *hour == present || count.is_news());
    }
}

impl HourCount {
    fn new() -> Self {
        Self {
            part: u64::from_ne_bytes(random::bytes()),
            traffic: Traffic::default(),
            reported: 0,
        }
    }

    fn is_news(&self) -> bool {
        self.traffic.total > self.reported
    }
}

impl PlaceMetrics {
    fn of(&mut self, place: Option<Place>) -> &Counter {
        let has_capacity = self.places.len() < SERIES_MAX;
        match place {
            None => &self.unknown,
            Some(place) if has_capacity || self.places.contains_key(&place) => {
                let known = self.places.entry(place);
                known.or_insert_with_key(|it| feeds_from(&it.country, &it.region, &it.city))
            }
            Some(_) => &self.other,
        }
    }
}

fn feeds_from(country: &str, region: &str, city: &str) -> Counter {
    metrics::counter!(
        "yin_feeds_total",
        "country" => country.to_owned(), "region" => region.to_owned(), "city" => city.to_owned()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
    const NODE: NodeId = NodeId(3);

    fn counter() -> FeedCounter {
        FeedCounter::new(CityData::default(), 10)
    }

    fn totals(reports: &[ReportTraffic]) -> Vec<(u64, u64)> {
        let reports = reports.iter();
        reports.map(|it| (it.hour, it.traffic.total)).collect()
    }

    #[test]
    fn a_report_has_the_sum_of_its_hour_until_the_hour_is_over() {
        let counter = counter();
        assert!(counter.news(NODE).is_empty());
        counter.count(CLIENT);
        let first = counter.news(NODE);
        assert_eq!(totals(&first), [(10, 1)]);
        assert_eq!(first[0].traffic.unknown, 1);
        // The response to the first report is late.
        counter.count(CLIENT);
        counter.set_reported(&first[0]);
        let second = counter.news(NODE);
        assert_eq!(totals(&second), [(10, 2)]);
        assert_eq!(second[0].part, first[0].part);
        counter.set_reported(&second[0]);
        assert!(counter.news(NODE).is_empty());

        counter.count(CLIENT);
        counter.turn_to(11);
        counter.count(CLIENT);
        assert_eq!(totals(&counter.news(NODE)), [(10, 3), (11, 1)]);
    }

    #[test]
    fn an_hour_that_comes_back_is_counted_as_another_part() {
        let counter = counter();
        counter.count(CLIENT);
        let first = counter.news(NODE);
        counter.set_reported(&first[0]);
        counter.turn_to(11);
        counter.turn_to(10);
        counter.count(CLIENT);
        let again = counter.news(NODE);
        assert_eq!(totals(&again), [(10, 1)]);
        assert_ne!(again[0].part, first[0].part);
    }

    #[test]
    fn hours_that_cannot_be_reported_are_limited() {
        let counter = counter();
        for hour in 0..100 {
            counter.turn_to(hour);
            counter.count(CLIENT);
        }
        let news = totals(&counter.news(NODE));
        assert_eq!(news.first(), Some(&(51, 1)), "{news:?}");
        assert_eq!(news.last(), Some(&(99, 1)));
    }

    #[test]
    fn only_some_places_have_a_metric() {
        let counter = counter();
        let mut counts = counter.counts.lock();
        for number in 0..2 * SERIES_MAX {
            let place = Place {
                city: number.to_string(),
                ..Place::default()
            };
            counts.metrics.of(Some(place)).increment(1);
        }
        assert_eq!(counts.metrics.places.len(), SERIES_MAX);
    }
}
