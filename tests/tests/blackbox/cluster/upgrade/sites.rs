//! The data of every release opens: directories, backups and archived logs that its own binary wrote.
mod early;
mod killed;
mod location;
mod records;
mod replay;
mod routes;
mod site;
mod upgraded;

use std::collections::BTreeSet;

use model::engine::level::PREVIOUS;

use self::site::FIXTURES;

/// Since 0.9.0, each release has one level.
const FIRST_RELEASE_LEVEL: u32 = 10;

/// Defines `SITES`, and a module for each fixture with a test for each of its routes.
macro_rules! sites {
    ($($module:ident: $name:literal, $level:literal, [$($route:ident),*];)*) => {
        /// The name of each fixture, and the level of its data.
        const SITES: &[(&str, u32)] = &[$(($name, $level)),*];
        $(mod $module {
            #[test]
            fn its_log_replays_to_the_bytes_of_its_state() {
                super::replay::check($name, $level);
            }

            $(#[tokio::test]
            async fn $route() {
                super::routes::$route($name).await;
            })*
        })*
    };
}

sites! {
    build_8e9094e: "site-8e9094e", 0, [slow_opens, slow_is_repaired];
    build_8e9094e_stopped: "site-8e9094e-stopped", 0, [slow_opens];
    build_3dda11e: "site-3dda11e", 5, [slow_opens, slow_is_repaired, slow_is_restored];
    build_3dda11e_stopped: "site-3dda11e-stopped", 5, [slow_opens];
    v0_9: "site-0.9.0", 10, [slow_opens, slow_is_repaired, slow_is_restored];
    v0_10: "site-0.10.0", 11, [slow_opens, slow_is_repaired, slow_is_restored];
    v0_11: "site-0.11.0", 12, [slow_opens, slow_is_repaired, slow_is_restored];
    v0_12: "site-0.12.0", 13, [slow_opens, slow_is_repaired, slow_is_restored];
    v0_9_upgraded: "site-0.9.0-0.12.0", 13, [slow_is_repaired, slow_is_restored];
    v0_13: "site-0.13.0", 14, [slow_opens, slow_is_repaired, slow_is_restored];
    v0_14: "site-0.14.0", 15, [slow_opens, slow_is_repaired, slow_is_restored];
}

#[test]
fn every_release_has_a_fixture_that_is_tested() {
    for level in FIRST_RELEASE_LEVEL..=PREVIOUS {
        assert!(SITES.iter().any(|it| it.1 == level), "level {level}");
    }
    let tested = BTreeSet::from_iter(SITES.iter().map(|it| format!("{}.tar.gz", it.0)));
    let latest = format!("site-{}.tar.gz", env!("CARGO_PKG_VERSION"));
    assert!(tested.contains(&latest), "{latest} is missing");
    let files = std::fs::read_dir(FIXTURES).unwrap();
    let names = files.map(|it| it.unwrap().file_name().into_string().unwrap());
    let stored = BTreeSet::from_iter(names.filter(|it| it.starts_with("site-")));
    assert_eq!(stored, tested);
}
