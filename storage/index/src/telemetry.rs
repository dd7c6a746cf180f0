//! Recognizes the telemetry that drones and dashboard cameras record as subtitles.
//!
//! It is also applied when captions are read, because release 0.10.0 stored such files. People may quote a position or
//! camera settings, so a single cue decides only if it has a camera's syntax.
use model::video::details::Cue;

/// Only cameras write these. They are compared with a [`shape`] without spaces and signs.
const MARKERS: &str = "framecnt:0 srtcnt:0 difftime:0 fnum:0 f-num:0 gps(0.0 gps(00.0 gps(000.0 gps(n/a m/s,v.s gsensori, \
    gprmc, gnrmc, gpgga, gngga,";
/// The names of coordinates, including a misspelling by DJI.
const LABELS: &str = "gps home rtk lat lon lng latitude longitude longtitude";

/// Returns whether a track is, or contains, a camera's log.
#[must_use]
pub fn is_log(cues: &[Cue]) -> bool {
    let mut readings = 0;
    let mut has_words = false;
    for cue in cues.iter().filter(|it| digits(it) >= 4) {
        let shape = shape(cue);
        let dense = shape.replace(['+', ' '], "").replace("-0", "0");
        let is_precise = shape.contains("0.0000") || shape.matches("0.000").count() >= 2;
        let is_position = is_position(&shape);
        if MARKERS.split(' ').any(|it| dense.contains(it))
            || (is_position || is_precise) && has_label(&shape)
        {
            return true;
        }
        let has_date = ["0000-0", "0000/0", "0000.0", "0-0000", "0/0000", "0.0000"]
            .iter()
            .any(|it| shape.contains(it));
        if is_position || has_date && shape.contains("0:00:00") {
            readings += 1;
            has_words |= 2 * shape.matches(char::is_alphabetic).count() > digits(cue);
        }
    }
    readings >= if has_words { 3 } else { 1 } && 3 * readings > cues.len()
}

/// A stricter test, for a track of which its author may not know: any position counts, and so do mostly numeric cues.
#[must_use]
pub fn may_be_log(cues: &[Cue]) -> bool {
    let numeric = cues.iter().filter(|it| digits(it) >= 6).count();
    is_log(cues) || 2 * numeric > cues.len().max(2) || cues.iter().any(|it| is_position(&shape(it)))
}

fn digits(cue: &Cue) -> usize {
    cue.text.bytes().filter(u8::is_ascii_digit).count()
}

/// Returns the text in lower case, with 0 for each digit.
fn shape(cue: &Cue) -> String {
    cue.text
        .to_ascii_lowercase()
        .replace(|it: char| it.is_ascii_digit(), "0")
}

fn has_label(shape: &str) -> bool {
    shape.rsplit([':', '=', '(']).skip(1).any(|before| {
        let word = before
            .trim_end()
            .rsplit(|it: char| !it.is_alphabetic())
            .next();
        LABELS.split(' ').any(|it| word == Some(it))
    })
}

/// Recognizes two angles, in decimal degrees or with minutes.
fn is_position(shape: &str) -> bool {
    let has_two = |forms: &[&str]| forms.iter().flat_map(|it| shape.matches(*it)).count() >= 2;
    let has_word = |words: [&str; 2]| {
        shape
            .split(|it: char| !it.is_alphabetic())
            .any(|it| words.contains(&it))
    };
    has_two(&["0.0000", "0,0000", "0°0", "0° 0", "0º0", "0 deg 0"])
        || has_two(&["0.00", "0'", "0′"]) && has_word(["n", "s"]) && has_word(["e", "w"])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn track(texts: &[&str]) -> Vec<Cue> {
        let cue = |text: &&str| Cue {
            start_ms: 0,
            end_ms: 1,
            text: (*text).to_owned(),
        };
        texts.iter().map(cue).collect()
    }

    #[test]
    fn one_record_of_a_camera_suffices() {
        for text in [
            "HOME(8.5417,47.3769) 2017.08.05 14:11:51",
            "F/2.8, SS 30.15, ISO 260, GPS (-8.54, 47.37, 17)",
            "[latitude : -47.376900]",
            "FrameCnt : 1, DiffTime : 39ms\n[iso : 100]",
            "GPS(W: -8.-5417, N: 47.3769, -37) ReH:0",
            "$GPRMC,123519,A,4722.614,N,00832.502,E",
        ] {
            assert!(is_log(&track(&["a", "b", "c", text])), "{text}");
        }
    }

    #[test]
    fn a_position_may_be_quoted_but_not_logged() {
        for text in [
            "Breitengrad: 47,376900\nLängengrad: 8,541700",
            "The summit is at 47°22'36\"N 8°32'30\"E",
            "N47 22.614 E8 32.502 45 km/h",
            "Pi is 3.14159, and e is 2.71828",
        ] {
            let quoted = track(&["a", "b", text]);
            assert!(!is_log(&quoted) && may_be_log(&quoted), "{text}");
            assert!(is_log(&track(&[text; 3])), "{text}");
        }
        assert!(is_log(&track(&["47.3769, 8.5417"])));
        assert!(is_log(&track(
            &["2026/01/02 10:00:00 Main Street, Springfield"; 3]
        )));
        for text in [
            "ISO 100, f/2.8, shutter 1/60",
            "From 1,000,000 to 2,500.75",
            "GPS (1978)",
            "Dillon: 3.14159",
        ] {
            assert!(!is_log(&track(&[text; 3])), "{text}");
        }
        assert!(!may_be_log(&[]));
    }
}
