//! Transcodes videos of the table, and checks in headless Chromium that each rendition plays to its end, upright,
//! in the right colours, and with sound if its source has any.

use image::RgbImage;

use super::picture::corners;
use super::recipe::{Outcome, Recipe, recipes};
use super::{OFF_MAX, PlaybackResult, SIDE, ffmpeg, have_same_shape, off, page};
use crate::browser;
use crate::transcode::transcoder;

/// Checks the recipes that imitate files of real phones, and a browser's recording.
#[tokio::test]
async fn slow_renditions_of_phone_videos_play_in_chromium() {
    let Some(ffmpeg) = ffmpeg() else { return };
    if harness::tier::lacks(&["chromium"]) {
        return;
    }
    let mut recipes = recipes();
    recipes.retain(|it| it.name.starts_with("device-") || it.name == "recorded-vp8.webm");
    let sources = tempfile::tempdir().unwrap();
    let renditions = tempfile::tempdir().unwrap();
    let transcoder = transcoder(&ffmpeg);
    for recipe in &recipes {
        let source = recipe.make(&ffmpeg, sources.path()).unwrap();
        let clip = media::inspect(&source).unwrap();
        assert_eq!(
            clip.plays_everywhere,
            recipe.name.contains("-plays"),
            "{}",
            recipe.name
        );
        let output = renditions.path().join(&recipe.name);
        let made = transcoder
            .transcode(&source, &media::Target::default(), &output, &|_| {})
            .await;
        let made = made.unwrap_or_else(|error| panic!("{}: {error}", recipe.name));
        assert!(
            media::inspect(&output)
                .unwrap()
                .duration_ms
                .abs_diff(clip.duration_ms)
                < 80,
            "{clip:?}: {made:?}"
        );
    }
    let page = page(&recipes).replace("PLAYS = false", "PLAYS = true");
    let responses = browser::run_page(page, renditions.path(), recipes.len()).await;
    let violations = recipes
        .iter()
        .zip(responses)
        .filter_map(|(recipe, response)| {
            let violation = compare(recipe, &serde_json::from_str(&response).unwrap()).err()?;
            Some(format!("{}: {violation}", recipe.name))
        });
    assert_eq!(violations.collect::<Vec<_>>(), [""; 0]);
}

fn compare(recipe: &Recipe, seen: &PlaybackResult) -> Result<(), String> {
    let (Outcome::Shown(shown), Some(picture)) = (&recipe.outcome, seen.pictures.first()) else {
        return Err(format!("not played: {}", seen.reason));
    };
    have_same_shape("the rendition", (seen.width, seen.height), shown.size)?;
    let found = corners(
        &RgbImage::from_raw(SIDE, SIDE, picture.clone()).unwrap(),
        10,
        19,
    );
    let expected = shown.colors.unwrap().map(|color| color.map(u32::from));
    if off(&found, &expected) > OFF_MAX {
        return Err(format!("the corners are {found:?} instead of {expected:?}"));
    }
    match (seen.audio_peak > 0.05) == shown.has_sound {
        true => Ok(()),
        false => Err(format!("the peak of its sound is {}", seen.audio_peak)),
    }
}
