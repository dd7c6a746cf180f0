//! Looks up the location of an IP address in city databases in MaxMind's format (`.mmdb`), which the operator
//! installs. They are kept in memory, because every feed request needs a lookup.
//!
//! Their records have one of two forms:
//!
//! ```text
//! MaxMind, DB-IP    {"country": {"iso_code": "CN"}, "city": {"names": {"en": "Jinan"}}, …}
//! ip-location-db    {"country_code": "CN", "city": "Jinan", …}
//! ```
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use maxminddb::{PathElement, Reader, path};
use model::cluster::traffic::Place;

/// Where packages and tools put city data.
const FOLDERS: [&str; 3] = [
    "/var/lib/GeoIP",
    "/usr/share/GeoIP",
    "/usr/local/share/GeoIP",
];
/// The maximum number of files that are read. One for IPv4 and one for IPv6 are usual.
const FILES_MAX: usize = 4;

/// The city data of this node; may be empty.
#[derive(Default)]
pub(crate) struct CityData {
    files: Vec<Reader<Vec<u8>>>,
}

impl CityData {
    /// Reads the data at `configured`, which is a file or a folder. Without it, reads the first usual folder
    /// that has some. Without readable data, the node serves all the same, and no place is known.
    pub(crate) fn find(configured: Option<&Path>) -> Self {
        let places = match configured {
            Some(configured) => vec![configured],
            None => FOLDERS.map(Path::new).to_vec(),
        };
        for place in places {
            match Self::read(place) {
                Ok(found) if found.files.is_empty() => {
                    if configured.is_some() {
                        tracing::error!(
                            place = %place.display(),
                            "no city database at `admin.city_data`, so client locations are unknown"
                        );
                    }
                }
                Ok(found) => {
                    tracing::info!(from = %place.display(), "loaded the city database");
                    return found;
                }
                Err(error) => tracing::error!(
                    error = format!("{error:#}"),
                    "cannot use this city database: replace it, or set `admin.city_data`"
                ),
            }
        }
        Self::default()
    }

    /// Returns the place of `address`, or `None` if nothing is known of it.
    pub(crate) fn place(&self, address: IpAddr) -> Option<Place> {
        // Files keep IPv4 networks as such, also for clients that come as `::ffff:1.2.3.4`.
        let address = address.to_canonical();
        self.files.iter().find_map(|file| place_in(file, address))
    }

    fn read(place: &Path) -> Result<Self> {
        let mut files = Vec::new();
        let named = files_at(place).with_context(|| format!("reading {}", place.display()))?;
        for file in named.into_iter().take(FILES_MAX) {
            let reader = Reader::open_readfile(&file);
            files.push(reader.with_context(|| format!("reading {}", file.display()))?);
        }
        Ok(Self { files })
    }
}

/// Returns `place` if it is a file, or the city data in it if it is a folder. Other data may lie beside it, for
/// example `GeoLite2-ASN.mmdb`.
fn files_at(place: &Path) -> std::io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(place) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) if error.kind() == ErrorKind::NotADirectory => return Ok(vec![place.into()]),
        Err(error) => return Err(error),
    };
    let mut files = Vec::new();
    for entry in entries {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default();
        let name = name.to_string_lossy().to_lowercase();
        if name.contains("city") && name.ends_with(".mmdb") {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

fn place_in(file: &Reader<Vec<u8>>, address: IpAddr) -> Option<Place> {
    // It is an error to ask a file of IPv4 networks for an IPv6 address. Another file may know it.
    let found = file.lookup(address).ok()?;
    // It is an error, too, to ask a record for a field of the other form.
    let text = |path: &[PathElement<'_>]| -> String {
        let text = found.decode_path::<String>(path).unwrap_or_default();
        text.unwrap_or_default()
    };
    let country = text(&path!["country_code"]);
    let place = if country.is_empty() {
        Place {
            country: text(&path!["country", "iso_code"]),
            region: text(&path!["subdivisions", 0, "names", "en"]),
            city: text(&path!["city", "names", "en"]),
        }
    } else {
        Place {
            country,
            region: text(&path!["state1"]),
            city: text(&path!["city"]),
        }
    };
    (place != Place::default()).then_some(place)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::telemetry::traffic::tiny_mmdb;

    fn names(data: &CityData, address: &str) -> Option<[String; 3]> {
        let place = data.place(address.parse().unwrap());
        place.map(|it| [it.country, it.region, it.city])
    }

    fn jinan() -> Option<[String; 3]> {
        Some(["CN", "Shandong", "Jinan"].map(str::to_owned))
    }

    #[test]
    fn both_forms_of_records_are_read() {
        let flat = json!({"city": "Jinan", "country_code": "CN", "state1": "Shandong"});
        let nested = json!({
            "city": {"names": {"de": "Tsinan", "en": "Jinan"}},
            "country": {"iso_code": "CN"},
            "subdivisions": [{"names": {"en": "Shandong"}}],
        });
        for record in [flat, nested] {
            let folder = tempfile::tempdir().unwrap();
            let file = tiny_mmdb::write(&[([114, 114, 0, 0], 16, record)]);
            std::fs::write(folder.path().join("some-City.mmdb"), file).unwrap();
            std::fs::write(folder.path().join("some-ASN.mmdb"), "other data").unwrap();
            let data = CityData::find(Some(folder.path()));
            assert_eq!(names(&data, "114.114.1.2"), jinan());
            assert_eq!(names(&data, "::ffff:114.114.1.2"), jinan());
            assert_eq!(names(&data, "114.115.1.2"), None);
            assert_eq!(names(&data, "2001:db8::1"), None);
        }
    }

    #[test]
    fn a_country_alone_is_a_place_and_an_empty_record_is_none() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let country = json!({"country": {"iso_code": "FR"}});
        let records = [([1, 0, 0, 0], 8, country), ([2, 0, 0, 0], 8, json!({}))];
        std::fs::write(file.path(), tiny_mmdb::write(&records)).unwrap();
        let data = CityData::find(Some(file.path()));
        let france = ["FR", "", ""].map(str::to_owned);
        assert_eq!(names(&data, "1.2.3.4"), Some(france));
        assert_eq!(names(&data, "2.2.3.4"), None);
    }

    #[test]
    fn without_usable_data_nothing_is_known() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "no data").unwrap();
        for place in [file.path(), Path::new("/nonexistent")] {
            let data = CityData::find(Some(place));
            assert_eq!(names(&data, "114.114.1.2"), None);
        }
    }
}
