//! Tests the analysis of timestamps on generated tracks with jitter, gaps and drift.
use super::{AudioFrames, FRAMES_MAX, Timing, divide};

/// Returns frames of 20 ms with these offsets in milliseconds. ffmpeg's count restarts after `period` frames.
fn frames(offsets_ms: impl Iterator<Item = i64>, period: i64) -> AudioFrames {
    frames_of(20, offsets_ms, period)
}

fn frames_of(frame_ms: i64, offsets_ms: impl Iterator<Item = i64>, period: i64) -> AudioFrames {
    let mut tracks = AudioFrames::tracks(1);
    for (number, offset_ms) in (0..).zip(offsets_ms) {
        let line = format!(
            "[ashowinfo@track0 @ 0x1] n:{} pts:{} pts_time:0 rate:48000 nb_samples:{} checksum:0",
            number % period,
            (frame_ms * number + offset_ms) * 1_000,
            48 * frame_ms
        );
        AudioFrames::read_line(&mut tracks, &line).unwrap();
    }
    tracks.remove(0)
}

#[test]
fn a_frame_within_the_line_of_another_thread_is_counted() {
    let mut tracks = AudioFrames::tracks(2);
    for (start, number) in [
        ("[ashowinfo@track0 @ 0x1] ", 0),
        ("[framecrc @ 0x2] Non-monotonic DTS; current: 1000; ", 1),
        ("  Stream #1:0", 2),
        ("[ashowinfo@track0 @ 0x1] ", 3),
    ] {
        let time = number * 20_000;
        let line = format!("{start}n:{number} pts:{time} pts_time:0 rate:48000 nb_samples:960 ");
        AudioFrames::read_line(&mut tracks, &line);
    }
    assert_eq!([tracks[0].samples, tracks[1].samples], [4 * 960, 0]);
    assert!(!tracks[0].is_miscounted);
}

/// Returns pseudorandom numbers from -15 to 15.
fn noise() -> impl Iterator<Item = i64> {
    let states = std::iter::successors(Some(1), |it| Some(it * 48_271 % 0x7fff_ffff));
    states.map(|it: i64| it % 31 - 15)
}

#[test]
fn ten_minutes_of_jitter_are_cut_only_at_their_gaps() {
    let offset_ms = |frame: i64| [0, 80, 60, 2_000, 2_012][usize::try_from(frame / 6_000).unwrap()];
    let offsets = (0..30_000).zip(noise()).map(|it| offset_ms(it.0) + it.1);
    let Timing::Smoothed(stretches) = frames(offsets, i64::MAX).timing(100) else {
        panic!("the jitter was not found");
    };
    assert_eq!(stretches.len(), 5, "{stretches:?}");
    for (frame, stretch) in (0..).step_by(6_000).zip(stretches) {
        assert!(
            (stretch.first_sample / 960 - frame).abs() <= 5,
            "{stretch:?}"
        );
        assert!((stretch.offset - 1_000 * offset_ms(frame)).abs() <= 1_000);
    }
}

/// In Chromium 156, the offsets of sound from Web Audio rise by 10 ms in 4 s, and fall back.
#[test]
fn wandering_timestamps_are_not_cut() {
    for spike_ms in [0, 40] {
        let offsets = (0..3_000).map(|it| it % 200 / 19 + spike_ms * i64::from(it == 700));
        let timing = frames(offsets, i64::MAX).timing(100);
        assert!(
            matches!(&timing, Timing::Smoothed(it) if it.len() == 1),
            "{timing:?}"
        );
    }
}

#[test]
fn a_long_gap_is_kept_even_if_an_overlap_follows() {
    let offsets = (0..500).map(|it| 300 * i64::from((250..255).contains(&it)));
    let timing = frames(offsets, i64::MAX).timing(100);
    assert!(
        matches!(&timing, Timing::Smoothed(it) if it.len() == 3),
        "{timing:?}"
    );
}

#[test]
fn alternating_gaps_and_overlaps_are_all_found() {
    let offsets = (0..20_000)
        .zip(noise())
        .map(|it| it.0 / 100 % 2 * 80 + it.1);
    let Timing::Smoothed(stretches) = frames(offsets, i64::MAX).timing(2_000) else {
        panic!("the gaps were not found");
    };
    let starts: Vec<_> = stretches.iter().map(|it| it.first_sample / 960).collect();
    assert_eq!(starts, (0..20_000).step_by(100).collect::<Vec<_>>());
}

#[test]
fn jitter_may_last_as_long_with_short_frames() {
    let offsets = (0..1_000).map(|it| 50 * i64::from((500..539).contains(&it)));
    let timing = frames_of(10, offsets, i64::MAX).timing(100);
    assert!(
        matches!(&timing, Timing::Smoothed(it) if it.len() == 1),
        "{timing:?}"
    );
}

#[test]
fn drift_is_tolerated_where_it_cannot_be_compensated() {
    let offsets = || (0..3_000).map(|it| it / 50);
    assert_eq!(frames(offsets(), 250).timing(100), Timing::Approximate);
    assert_eq!(frames(offsets(), i64::MAX).timing(2), Timing::Approximate);
}

#[test]
fn drift_is_followed_without_steps_except_at_gaps() {
    for (drift_ppm, jitter) in [(100, 0), (1_000, 0), (-2_000, 0), (-300, 1), (1_000, 1)] {
        let usual = |frame: i64| frame * drift_ppm / 50 + frame / 7_001 * 30_000;
        let offset_ms = |(frame, noise)| usual(frame) / 1_000 + jitter * noise;
        let offsets = (0..20_000).zip(noise()).map(offset_ms);
        let Timing::Smoothed(stretches) = frames(offsets, i64::MAX).timing(2_000) else {
            panic!("the drift was not found");
        };
        let mut steps = Vec::new();
        for (earlier, later) in stretches.iter().zip(&stretches[1..]) {
            let samples = later.first_sample - earlier.first_sample;
            let end = earlier.offset + samples * earlier.drift_ps / 1_000_000;
            let frame = later.first_sample / 960;
            steps.extend(((later.offset - end).abs() > 100).then_some(frame));
            assert!((later.offset - usual(frame)).abs() <= 10_000, "{later:?}");
        }
        assert_eq!(steps.len(), 2, "{drift_ppm} ppm: {steps:?}");
    }
}

#[test]
fn frames_beyond_the_limit_are_checked_but_not_kept() {
    let count = 1_000;
    for (gap, expected) in [(0, Timing::Exact), (50_000, Timing::Approximate)] {
        let mut tracks = AudioFrames::tracks(count);
        for number in 0..2_000 {
            let time = number * 1_000 + number / 1_900 * gap;
            let line = format!("ashowinfo@track0 n:{number} pts:{time} rate:8000 nb_samples:8");
            AudioFrames::read_line(&mut tracks, &line).unwrap();
        }
        assert_eq!(tracks[0].frames.len(), FRAMES_MAX / count);
        assert_eq!(tracks[0].timing(100), expected);
    }
}

#[test]
fn the_search_for_gaps_is_limited() {
    let readings = frames((0..1_000).map(|it| it / 100 * 50), i64::MAX).readings();
    assert_eq!(divide(&readings, 10, 10_000).map(|it| it.len()), Some(10));
    assert_eq!(divide(&readings, 9, 10_000), None);
    assert_eq!(divide(&readings, 10, 2_000), None);
}

#[test]
fn timestamps_without_jitter_are_followed() {
    let rounded = (0..500).map(|it| it % 2);
    assert_eq!(frames(rounded, i64::MAX).timing(100), Timing::Exact);
    let gaps = || (0..500).map(|it| it / 3 * 10);
    assert_eq!(frames(gaps(), i64::MAX).timing(100), Timing::Exact);
    assert_eq!(frames(gaps(), 250).timing(1_000), Timing::Exact);
    assert_eq!(AudioFrames::default().timing(100), Timing::Exact);
}

#[test]
fn jitter_is_tolerated_where_it_cannot_be_removed() {
    let offsets = || (0..500).zip(noise()).map(|it| it.0 / 100 * 80 + it.1);
    assert_eq!(frames(offsets(), 250).timing(100), Timing::Approximate);
    assert_eq!(frames(offsets(), i64::MAX).timing(4), Timing::Approximate);
}
