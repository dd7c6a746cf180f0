//! Makes videos like those of many writers, with ffmpeg (`recipes/table.txt`). What phones and browsers
//! play must be accepted, and its cover must show what they show.
//!
//! In `make test-long`, headless Chromium also shows each video, and the covers must match. Then
//! `YIN_RECIPES=8k,hd.` makes only the files whose names begin like that.

mod edit;
mod picture;
mod recipe;
mod renditions;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, RwLock};

use image::RgbImage;
use image::imageops::{FilterType, resize};
use media::worker::{CoverOutcome, CoverReport, CoverWorker, CoverWorkerError};
use media::{COVER_HEIGHT_MAX, COVER_WIDTH_MAX};
use serde::Deserialize;
use tokio::runtime::Runtime;

use self::picture::corners;
use self::recipe::{Outcome, Recipe, Shown, recipes};
use crate::browser;
use crate::clean::cleaned;
use crate::worker::cover_worker;

/// The largest allowed difference of a colour, of 255.
const OFF_MAX: u32 = 12;
/// Pictures are compared at this width and height.
const SIDE: u32 = 32;
/// With fewer played videos, the comparison with Chromium means little.
const PLAYED_MIN: usize = 100;

#[test]
fn slow_usual_videos_are_accepted_and_covered_as_players_show_them() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let mut recipes = recipes();
    recipes.retain(|recipe| recipe.is_common);
    let folder = tempfile::tempdir().unwrap();
    all_are_right(&make_all(&recipes, &ffmpeg, folder.path()));
}

#[test]
#[ignore = "long: generates every video and plays it in Chromium"]
fn every_cover_shows_what_chromium_shows() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let mut recipes = recipes();
    let chosen = std::env::var("YIN_RECIPES").ok();
    if let Some(names) = &chosen {
        recipes.retain(|recipe| names.split(',').any(|name| recipe.name.starts_with(name)));
    }
    let folder = tempfile::tempdir().unwrap();
    let mut videos = make_all(&recipes, &ffmpeg, folder.path());
    let playing = browser::run_page(page(&recipes), folder.path(), recipes.len());
    let mut played = 0;
    for response in Runtime::new().unwrap().block_on(playing) {
        let seen: PlaybackResult = serde_json::from_str(&response).unwrap();
        let mut videos = videos.iter_mut();
        let video = videos.find(|video| video.recipe.name == seen.name).unwrap();
        if seen.width == 0 {
            println!("Chromium does not play {}: {}", seen.name, seen.reason);
            continue;
        }
        played += 1;
        if let Err(violation) = video.compare(&seen) {
            video.violations.push(violation);
        }
    }
    all_are_right(&videos);
    assert!(
        chosen.is_some() || played >= PLAYED_MIN,
        "Chromium played only {played}"
    );
}

/// Returns the path of ffmpeg, or skips the test.
pub(crate) fn ffmpeg() -> Option<PathBuf> {
    harness::tier::require("ffmpeg")
}

/// A file that was made, its cover, and what is wrong with it.
struct MadeVideo<'r> {
    recipe: &'r Recipe,
    cover: Option<RgbImage>,
    violations: Vec<String>,
}

/// Makes and checks all files in `folder`, one per processor at a time.
fn make_all<'r>(recipes: &'r [Recipe], ffmpeg: &Path, folder: &Path) -> Vec<MadeVideo<'r>> {
    let runtime = Runtime::new().unwrap();
    let next = AtomicUsize::new(0);
    let videos = Mutex::new(Vec::new());
    let processors = RwLock::new(());
    let work = || {
        while let Some(recipe) = recipes.get(next.fetch_add(1, Ordering::Relaxed)) {
            // The search for an 8K cover has a time limit, and a lower priority than ffmpeg.
            let is_alone = recipe.name.starts_with("8k");
            let _all = is_alone.then(|| processors.write().unwrap());
            let _one = (!is_alone).then(|| processors.read().unwrap());
            let mut video = MadeVideo {
                recipe,
                cover: None,
                violations: Vec::new(),
            };
            let made = recipe.make(ffmpeg, folder);
            let evaluated = made.and_then(|path| runtime.block_on(video.evaluate(&path, ffmpeg)));
            video.violations.extend(evaluated.err());
            videos.lock().unwrap().push(video);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            scope.spawn(work);
        }
    });
    videos.into_inner().unwrap()
}

#[track_caller]
fn all_are_right(videos: &[MadeVideo<'_>]) {
    let violations = videos.iter().flat_map(|video| {
        let name = &video.recipe.name;
        let violations = video.violations.iter();
        violations.map(move |violation| format!("{name}: {violation}"))
    });
    let violations: Vec<String> = violations.collect();
    assert!(
        violations.is_empty(),
        "{} violations in {} videos\n  {}",
        violations.len(),
        videos.len(),
        violations.join("\n  ")
    );
}

impl MadeVideo<'_> {
    /// Checks that the file is accepted or rejected as its recipe says, and that its cover is right.
    async fn evaluate(&mut self, path: &Path, ffmpeg: &Path) -> Result<(), String> {
        let shown = match (&self.recipe.outcome, media::inspect(path)) {
            (Outcome::Rejected(words), Err(reason)) => {
                let reason = reason.to_string();
                let has_words = words.iter().all(|word| reason.contains(word.as_str()));
                return has_words
                    .then_some(())
                    .ok_or_else(|| format!("refused without {words:?}: {reason}"));
            }
            (Outcome::Rejected(_), Ok(clip)) => return Err(format!("accepted: {clip:?}")),
            (Outcome::Shown(_), Err(reason)) => return Err(format!("refused: {reason}")),
            (Outcome::Shown(shown), Ok(clip)) => {
                have_same_shape("the clip", (clip.width, clip.height), shown.size)?;
                shown
            }
        };
        // The cover and Chromium get the file that a node would store.
        let stored = cleaned(&std::fs::read(path).unwrap()).map_err(|reason| reason.to_string())?;
        std::fs::write(path, stored).unwrap();
        let cover = cover(path, ffmpeg, shown.needs_ffmpeg).await?;
        is_right(self.cover.insert(cover), shown)
    }

    fn compare(&self, seen: &PlaybackResult) -> Result<(), String> {
        let Some(cover) = &self.cover else {
            return Err("Chromium plays it, and it has no cover".to_owned());
        };
        if matches!(&self.recipe.outcome, Outcome::Shown(shown) if shown.is_other_in_chromium) {
            return Ok(());
        }
        let size = (seen.width, seen.height);
        have_same_shape("the cover in Chromium's eyes", cover.dimensions(), size)?;
        let cover = resize(cover, SIDE, SIDE, FilterType::Triangle);
        let pictures = seen.pictures.iter();
        let apart = pictures.map(|picture| distance(&cover, picture)).min();
        let apart = apart.unwrap_or(u32::MAX);
        println!("{}: {apart} of 255 from Chromium's", self.recipe.name);
        match apart {
            0..=OFF_MAX => Ok(()),
            _ => {
                let colors = |picture: &RgbImage| corners(picture, 10, 20);
                let theirs = RgbImage::from_raw(SIDE, SIDE, seen.pictures[0].clone()).unwrap();
                Err(format!(
                    "the cover is {apart} of 255 from Chromium's: its corners are {:?}, Chromium's {:?}",
                    colors(&cover),
                    colors(&theirs)
                ))
            }
        }
    }
}

/// Creates a cover, without ffmpeg if possible.
async fn cover(path: &Path, ffmpeg: &Path, needs_ffmpeg: bool) -> Result<RgbImage, String> {
    let mut output = path.as_os_str().to_owned();
    output.push(".jpg");
    let output = PathBuf::from(output);
    let mut report = cover_worker().make_cover(path, None, &output).await;
    let outcome = |report: &Result<CoverReport, CoverWorkerError>| match report {
        Ok(CoverReport::Clip { cover, .. }) => Some(cover.clone()),
        _ => None,
    };
    if needs_ffmpeg && outcome(&report) != Some(CoverOutcome::Made) {
        let worker = CoverWorker {
            ffmpeg: Some(ffmpeg.to_owned()),
            ..cover_worker()
        };
        let known = media::inspect(path).ok();
        report = worker.make_cover(path, known.as_ref(), &output).await;
    }
    if !matches!(
        outcome(&report),
        Some(CoverOutcome::Made | CoverOutcome::Dark)
    ) {
        return Err(format!("no cover: {report:?}"));
    }
    let bytes = std::fs::read(output).unwrap();
    let cover = image::load_from_memory(&bytes).map_err(|error| error.to_string())?;
    Ok(cover.to_rgb8())
}

fn is_right(cover: &RgbImage, shown: &Shown) -> Result<(), String> {
    let (width, height) = cover.dimensions();
    have_same_shape("the cover", (width, height), shown.size)?;
    if width > COVER_WIDTH_MAX || height > COVER_HEIGHT_MAX {
        return Err(format!("the cover is too large: {width}x{height}"));
    }
    // The coloured corners end at 25 percent. A squeezed or cut picture shows its error between 19 and
    // 22 percent.
    for (from, to) in [(2, 6), (19, 22)] {
        let found = corners(cover, from, to);
        if shown.fades_in && found.as_flattened().iter().all(|part| *part < 32) {
            return Err(format!("the cover is dark: {found:?}"));
        }
        let Some(expected) = shown.colors else {
            continue;
        };
        let expected = expected.map(|color| color.map(u32::from));
        if off(&found, &expected) > OFF_MAX {
            return Err(format!(
                "the corners are {found:?} instead of {expected:?}, at {from} to {to} percent"
            ));
        }
    }
    Ok(())
}

/// Returns the largest difference of two colours in the same corner.
fn off(a: &[[u32; 3]; 4], b: &[[u32; 3]; 4]) -> u32 {
    let pairs = a.as_flattened().iter().zip(b.as_flattened());
    pairs.map(|(a, b)| a.abs_diff(*b)).max().unwrap_or_default()
}

/// Returns the difference of two small pictures: the average, or that of a corner if it is larger.
fn distance(cover: &RgbImage, picture: &[u8]) -> u32 {
    let picture = RgbImage::from_raw(SIDE, SIDE, picture.to_vec()).unwrap();
    let pairs = cover.as_raw().iter().zip(picture.as_raw());
    let sum: u32 = pairs.map(|(a, b)| u32::from(a.abs_diff(*b))).sum();
    let in_corners = off(&corners(cover, 10, 20), &corners(&picture, 10, 20));
    in_corners.max(sum / (SIDE * SIDE * 3))
}

/// Compares shapes, with a tolerance for rounding. Covers may be smaller than their videos.
fn have_same_shape(what: &str, found: (u32, u32), expected: (u32, u32)) -> Result<(), String> {
    let shape = |(width, height): (u32, u32)| f64::from(width) / f64::from(height);
    let ratio = shape(found) / shape(expected);
    match (0.98..1.02).contains(&ratio) {
        true => Ok(()),
        false => Err(format!("{what} is {found:?}, players show {expected:?}")),
    }
}

/// What the page posts about a file.
#[derive(Default, Deserialize)]
#[serde(default)]
struct PlaybackResult {
    name: String,
    /// 0 if Chromium does not play it, or if it has no picture.
    width: u32,
    height: u32,
    /// Red, green and blue of `SIDE` rows with `SIDE` pixels each.
    pictures: Vec<Vec<u8>>,
    /// The largest sample of its sound, from 0 to 1, if the page played it.
    audio_peak: f64,
    /// Why Chromium does not play it.
    reason: String,
}

/// Makes the page. It looks at the first picture, or at all pictures of the first second if the video
/// fades in.
fn page(recipes: &[Recipe]) -> String {
    let files = recipes.iter().map(|recipe| {
        let fades_in = matches!(&recipe.outcome, Outcome::Shown(shown) if shown.fades_in);
        let seconds = match fades_in {
            true => (0..25_u8)
                .map(|picture| (f64::from(picture) + 0.5) / 25.0)
                .collect(),
            false => vec![0.0],
        };
        (recipe.name.as_str(), seconds)
    });
    let files: Vec<(&str, Vec<f64>)> = files.collect();
    let files = serde_json::to_string(&files).unwrap();
    include_str!("recipes/player.html").replace("FILES = []", &format!("FILES = {files}"))
}
