//! Reads the start and the end of a cue.

/// The settings in SRT: those of WebVTT, current and former, which converters leave there, and coordinates.
const SETTINGS: [&str; 15] = [
    "align", "line", "position", "region", "size", "vertical", "a", "d", "l", "s", "t", "x1", "x2",
    "y1", "y2",
];
/// The times of a cue are within this many characters from the start of their line.
const TIMES_CHARACTERS_MAX: usize = 100;
/// The longest text that counts as a mistyped arrow, such as ` --&gt; `.
const ARROW_CHARACTERS_MAX: usize = 8;

const INVALID: &str = "the times are not valid: write them like 00:00:01.500 --> 00:00:04.000, and use --> nowhere else";

/// The start and the end in milliseconds, or what is wrong with them.
pub(super) type Times = Result<[u64; 2], &'static str>;

/// Reads a line such as `00:01.500 --> 00:04.000 align:start`, and drops its settings.
pub(super) fn of_line(line: &str, is_unpadded: bool, is_vtt: bool) -> Times {
    let (start, rest) = line.split_once("-->").ok_or(INVALID)?;
    let mut words = rest.split_whitespace();
    let times = of_pair(start, words.next().unwrap_or_default(), is_unpadded)?;
    let is_setting = |word: &str| {
        word.split_once(':').is_some_and(|(name, value)| {
            // WebVTT requires that unknown settings are ignored.
            is_vtt && name.is_ascii() && !name.is_empty() && !value.is_empty()
                || SETTINGS.iter().any(|it| it.eq_ignore_ascii_case(name))
        })
    };
    if !words.all(is_setting) {
        return Err("text follows the times: move it to the next line");
    }
    Ok(times)
}

/// Accepts both `.` and `,`, short or missing fractions, and missing hours.
pub(super) fn of_pair(start: &str, end: &str, is_unpadded: bool) -> Times {
    let ms = |text: &str| {
        let (clock, fraction) = split_fraction(text.trim());
        let fraction = Some(fraction).filter(|it| it.bytes().all(|it| it.is_ascii_digit()))?;
        let parts: Option<Vec<u16>> = clock.splitn(3, ':').map(|it| it.parse().ok()).collect();
        let parts = parts.filter(|it| matches!(it[..], [_, ..60] | [..1_000, ..60, ..60]))?;
        let seconds = parts.iter().fold(0, |sum, it| sum * 60 + u64::from(*it));
        let fraction = match is_unpadded {
            true => format!("{fraction:0>3.3}"),
            false => format!("{fraction:0<3.3}"),
        };
        Some(seconds * 1_000 + fraction.parse::<u64>().ok()?)
    };
    Ok([ms(start).ok_or(INVALID)?, ms(end).ok_or(INVALID)?])
}

/// Returns whether a file's times have no leading zeros, as in Microsoft Teams. `0:0:53.60` then has 60 milliseconds.
pub(super) fn is_unpadded<'a>(lines: impl Iterator<Item = &'a str> + Clone, is_vtt: bool) -> bool {
    let mut times = lines
        .flat_map(|it| it.split("-->"))
        .filter_map(|it| it.split_whitespace().next().map(split_fraction));
    let is_padded = |number: &str| number.len() > 1 && number.starts_with('0');
    let is_plain = |(clock, fraction): (&str, &str)| {
        clock.matches(':').count() == 2 && !clock.split(':').any(is_padded) && !is_padded(fraction)
    };
    times.clone().all(is_plain) && (is_vtt || times.any(|it| it.1.len() == 3))
}

/// Returns whether a line has two exact times in a row, whatever precedes or separates them. Word processors replace
/// the arrow, and input methods the punctuation.
pub(super) fn has_pair(line: &str) -> bool {
    let shape = line.chars().take(TIMES_CHARACTERS_MAX).map(|it| match it {
        _ if it.is_numeric() => '0',
        '：' => ':',
        ',' | '，' => '.',
        _ => it,
    });
    let shape = String::from_iter(shape);
    let Some((_, rest)) = shape.split_once("0:00.000") else {
        return false;
    };
    let (arrow, end) = rest.split_once('0').unwrap_or_default();
    // Karaoke has times in tags.
    !arrow.contains('<')
        && arrow.chars().count() <= ARROW_CHARACTERS_MAX
        && end.contains(":00.000")
        && end.trim_start_matches(['0', ':']).starts_with(".000")
}

fn split_fraction(time: &str) -> (&str, &str) {
    time.split_once([',', '.']).unwrap_or((time, ""))
}
