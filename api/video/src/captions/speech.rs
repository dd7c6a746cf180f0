//! Assembles cues from recognized speech.
//!
//! Whisper only estimates the times of tokens, and stretches the one next to a pause across it. Each word is therefore
//! assigned to one of the parts in which a voice was detected, and cues begin and end with those parts.
use std::ops::Range;

use media::Speech;
use model::video::details::{Cue, Cues, primary};
use model::video::media::Trim;

use super::{cut, plain};

/// Two lines on a phone, counted in Latin letters.
const WIDTH_MAX: usize = 64;
const DURATION_MS_MAX: u64 = 6_000;
/// A longer pause ends a cue.
const PAUSE_MS_MAX: u64 = 700;
/// A cue stays this long after its speech, unless the next one begins.
const HOLD_MS: u64 = 500;
/// A bracket that stays open for longer does not begin the description of a sound.
const DESCRIPTION_TOKENS_MAX: usize = 20;
/// An isolated voiced part below this length may be music.
const SHORT_PART_MS: u64 = 800;
/// One below this length is more often a note than a word.
const NOTE_MS: u64 = 400;

struct Word {
    time: Range<u64>,
    /// With the space before it, and the punctuation after it.
    text: String,
    /// An index into [`Speech::voiced`].
    part: usize,
}

/// Returns Whisper's code for a BCP 47 tag; `None` if the language must be detected.
pub(crate) fn whisper_language(tag: &str) -> Option<&str> {
    match primary(tag) {
        "" | "mul" | "und" => None,
        // Models before large-v3 lack `yue`, and whisper.cpp then passes them the token for "translate".
        "yue" => Some("zh"),
        // Whisper has one code for the varieties of a language.
        "arb" | "arz" | "apc" | "ary" => Some("ar"),
        "pes" | "prs" => Some("fa"),
        "swh" => Some("sw"),
        "zsm" => Some("ms"),
        // Deprecated codes, which Android and YouTube still use.
        "in" => Some("id"),
        "iw" => Some("he"),
        "ji" => Some("yi"),
        "mo" => Some("ro"),
        "fil" => Some("tl"),
        "jv" => Some("jw"),
        "nb" => Some("no"),
        other => Some(other),
    }
}

/// Returns the cues of `speech` in a video of this length and `language`, a BCP 47 tag.
pub(crate) fn cues(speech: &Speech, language: &str, duration_ms: u64) -> Cues {
    let mut cues: Vec<Cue> = Vec::new();
    for Word { time, text, .. } in words(speech) {
        match cues.last_mut() {
            Some(cue) if continues(cue, &time, &text) => {
                cue.text += &text;
                cue.end_ms = time.end;
            }
            _ => cues.push(Cue {
                start_ms: time.start,
                end_ms: time.end,
                text,
            }),
        }
    }
    let mut next_ms = u64::MAX;
    // Whisper mixes both scripts of Chinese, and a prompt in one makes it omit sentences.
    let is_simplified = is_simplified(language);
    for cue in cues.iter_mut().rev() {
        cue.end_ms = (cue.end_ms + HOLD_MS).min(std::mem::replace(&mut next_ms, cue.start_ms));
        cue.text = plain(&cue.text);
        if is_simplified {
            cue.text = index::search::simplified(&cue.text);
        }
    }
    let is_speech = |it: &Cue| {
        let is_description = it.text.starts_with('*') && it.text.ends_with('*');
        it.text.contains(char::is_alphanumeric) && !is_description
    };
    let end_ms = Some(duration_ms).filter(|it| *it > 0);
    cut(
        cues.into_iter().filter(is_speech),
        Trim {
            start_ms: 0,
            end_ms,
        },
    )
}

/// Returns whether a BCP 47 tag stands for simplified Chinese characters. A script precedes a region, and overrides it.
fn is_simplified(language: &str) -> bool {
    let variety = language.split('-').nth(1);
    match primary(language) {
        "zh" => !matches!(variety, Some("Hant" | "TW" | "HK" | "MO")),
        "yue" => matches!(variety, Some("Hans" | "CN")),
        _ => false,
    }
}

fn continues(cue: &Cue, time: &Range<u64>, text: &str) -> bool {
    let width = |text: &str| {
        text.chars()
            .map(|it| 1 + usize::from(is_wide(it)))
            .sum::<usize>()
    };
    let is_full =
        width(&cue.text) + width(text) > WIDTH_MAX || time.end > cue.start_ms + DURATION_MS_MAX;
    // Words with the same start must share a cue, or the first would never be shown.
    time.start <= cue.start_ms && width(&cue.text) < 2 * WIDTH_MAX
        || !(is_full
            || ends_clause(&cue.text) && width(&cue.text) > WIDTH_MAX / 2
            || ends_sentence(&cue.text)
            || time.start > cue.end_ms + PAUSE_MS_MAX)
}

/// Omits what Whisper writes in brackets: descriptions of other sounds, as in `(upbeat music)`.
fn spoken(mut tokens: &[(Range<u64>, String)]) -> Vec<&(Range<u64>, String)> {
    let mut spoken = Vec::new();
    while let Some(first) = tokens.first() {
        let opens = first.1.trim_start().starts_with(['[', '(', '（']);
        let mut next = tokens.iter().take(DESCRIPTION_TOKENS_MAX);
        let last = next.position(|it| opens && it.1.contains([']', ')', '）']));
        spoken.extend(last.is_none().then_some(first));
        tokens = &tokens[last.unwrap_or(0) + 1..];
    }
    spoken
}

/// Joins tokens to words, whose times ascend and lie within the voiced parts.
fn words(Speech { voiced, tokens, .. }: &Speech) -> Vec<Word> {
    let mut words = Vec::<Word>::new();
    let mut part = 0;
    for (time, text) in spoken(tokens)
        .into_iter()
        .filter(|it| !voiced.is_empty() && it.1.len() < 100)
    {
        let begins_word =
            text.starts_with(|it: char| it == ' ' || is_wide(it) && it.is_alphanumeric());
        if let Some(word) = words
            .last_mut()
            .filter(|it| !begins_word && it.text.len() < 100)
        {
            word.text += text;
            word.time.end = word.time.end.max(time.end);
            continue;
        }
        // Negative for a part that the token does not reach.
        let overlap = |it: &Range<u64>| {
            it.end.min(time.end).cast_signed() - it.start.max(time.start).cast_signed()
        };
        let reached = part..voiced.partition_point(|it| it.start < time.end).max(part) + 1;
        part = reached
            .filter(|it| *it < voiced.len())
            .max_by_key(|it| overlap(&voiced[*it]))
            .unwrap_or(part);
        words.push(Word {
            time: time.clone(),
            text: text.clone(),
            part,
        });
    }
    // The first word of a clause is often timed before the pause that precedes it.
    for at in 2..words.len() {
        if ends_clause(&words[at - 2].text)
            && words[at - 2].part == words[at - 1].part
            && !ends_clause(&words[at - 1].text)
        {
            words[at - 1].part = words[at].part;
        }
    }
    postpone_words_on_music(&mut words, voiced);
    let mut previous = None;
    let mut earliest = 0;
    for word in &mut words {
        let Range { start, end } = voiced[word.part];
        let is_first = previous.replace(word.part) != Some(word.part);
        earliest = if is_first {
            start
        } else {
            word.time.start.min(end)
        }
        .max(earliest);
        word.time = earliest..word.time.end.min(end).max(earliest);
    }
    words
}

/// Moves the beginning of a sentence from short, isolated parts to the speech that continues it.
///
/// The detector mistakes some notes for a voice. Whisper hears the parts without their pauses, and spreads the first
/// words over those notes. Dropping such parts instead would lose a lone "Yes."
fn postpone_words_on_music(words: &mut [Word], voiced: &[Range<u64>]) {
    let length = |part: &Range<u64>| part.end.saturating_sub(part.start);
    let mut next_speech = None;
    for group in words.chunk_by_mut(|a, b| a.part == b.part).rev() {
        let last = group.last().expect("a chunk is not empty");
        let part = &voiced[last.part];
        let mut with_neighbours = voiced
            .iter()
            .take(last.part + 2)
            .skip(last.part.saturating_sub(1));
        let is_speech = with_neighbours.any(|it| {
            length(it) >= SHORT_PART_MS
                && it.start <= part.end + PAUSE_MS_MAX
                && part.start <= it.end + PAUSE_MS_MAX
        });
        let is_complete = match length(part) < NOTE_MS {
            true => ends_sentence(&last.text),
            false => ends_clause(&last.text),
        };
        if is_speech || (is_complete && length(part) >= NOTE_MS) {
            next_speech = Some(last.part);
        } else if is_complete {
            next_speech = None;
        } else if let Some(next) = next_speech {
            for word in group {
                word.part = next;
            }
        }
    }
}

/// Returns whether a character belongs to a script without spaces between words, from Thai on.
fn is_wide(character: char) -> bool {
    matches!(character, '\u{e00}'..='\u{fff}' | '\u{3000}'..='\u{9fff}' | '\u{ff00}'..='\u{ffef}')
}

fn ends_sentence(text: &str) -> bool {
    text.ends_with(['.', '?', '!', '。', '？', '！', '؟', '۔', '։', '।'])
}

fn ends_clause(text: &str) -> bool {
    ends_sentence(text) || text.ends_with([',', '，', '、', '،', ';', '；'])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(language: &str, voiced: &[Range<u64>], tokens: &[(u64, u64, &str)]) -> String {
        let speech = Speech {
            detected: None,
            voiced: voiced.to_vec(),
            tokens: tokens
                .iter()
                .map(|it| (it.0..it.1, it.2.to_owned()))
                .collect(),
        };
        let cues = cues(&speech, language, 22_000).0.into_iter();
        Vec::from_iter(cues.map(|it| format!("{}-{} {}", it.start_ms, it.end_ms, it.text)))
            .join("|")
    }

    #[test]
    fn a_cue_after_a_pause_starts_with_its_speech() {
        let voiced = [300..2_000, 20_000..30_000];
        // The word is stretched across the pause, or lies before it.
        for (sign, start, end) in [
            (".", 1_950, 20_400),
            (".", 1_700, 1_990),
            (",", 1_700, 1_990),
        ] {
            let tokens = [
                (0, 900, " Hel"),
                (900, 1_600, "lo"),
                (1_600, 1_700, sign),
                (start, end, " It"),
                (20_400, 23_000, " works"),
            ];
            assert_eq!(
                shown("en", &voiced, &tokens),
                format!("300-2200 Hello{sign}|20000-22000 It works")
            );
        }
        assert_eq!(shown("en", &[], &[(0, 900, " Subscribe")]), "");
        let music = [
            (0, 900, " ("),
            (900, 999, "upbeat"),
            (20_000, 21_000, " music)"),
        ];
        assert_eq!(shown("en", &voiced, &music), "");
    }

    #[test]
    fn a_sentence_does_not_start_on_the_music_before_it() {
        // What the detector reports for jazz, with speech from 6.3 s on.
        let voiced = [1_150..1_470, 4_130..4_480, 6_310..8_930];
        for (first, second, expected) in [
            (" And", " so", "6310-9200 And so friends"),
            (" And", " so,", "6310-9200 And so, friends"),
            (" Yes.", " My", "1150-1970 Yes.|6310-9200 My friends"),
        ] {
            let tokens = [
                (1_150, 1_500, first),
                (4_130, 6_310, second),
                (6_310, 8_700, " friends"),
            ];
            assert_eq!(shown("en", &voiced, &tokens), expected);
        }
    }

    #[test]
    fn short_utterances_keep_their_times() {
        let countdown = [
            (0, 500, " Two,"),
            (2_000, 2_500, " one,"),
            (4_000, 5_000, " go"),
        ];
        let end_of_phrase = [
            (0, 1_000, " Come"),
            (1_200, 1_500, " in"),
            (4_000, 5_000, " now"),
        ];
        for (tokens, expected) in [
            (countdown, "0-1000 Two,|2000-3000 one,|4000-5500 go"),
            (end_of_phrase, "0-2000 Come in|4000-5500 now"),
        ] {
            let voiced = tokens.map(|it| it.0..it.1);
            assert_eq!(shown("en", &voiced, &tokens), expected);
        }
    }

    #[test]
    fn languages_have_a_code_that_every_model_knows() {
        for (tag, code) in [
            ("yue", "zh"),
            ("yue-Hant-HK", "zh"),
            ("iw-IL", "he"),
            ("pt-BR", "pt"),
        ] {
            assert_eq!(whisper_language(tag), Some(code));
        }
    }

    #[test]
    fn chinese_has_the_script_of_its_language() {
        let voiced = [0..900, 950..1_000];
        let tokens = [(0, 500, "著名"), (500, 999, "工廠"), (999, 999, "。")];
        for language in ["zh", "zh-Hans-HK", "yue-CN"] {
            assert_eq!(shown(language, &voiced, &tokens), "0-1400 著名工厂。");
        }
        for language in ["zh-TW", "zh-Hant-CN", "yue"] {
            assert_eq!(shown(language, &voiced, &tokens), "0-1400 著名工廠。");
        }
    }
}
