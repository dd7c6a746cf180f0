//! Removes the markup from the text of a cue. Converters leave that of one format in the files of another.
use fasrt::srt::text::PlainText;
use fasrt::vtt::cue::{CueParser, CueToken};

/// The tags of WebVTT and HTML that occur in SRT files. Others are text there, as in `<laughs>`.
const FOREIGN_TAGS: [&str; 10] = [
    "c", "v", "lang", "ruby", "rt", "rp", "span", "p", "em", "strong",
];

/// Unlike a browser, this keeps a `<` that cannot begin a tag, as in `I <3 this song`.
pub(super) fn vtt(text: &str) -> String {
    let text = without_overrides(text, "{\\an");
    // ffmpeg indents converted broadcast captions with these.
    let text = if text.contains("\\h\\h") {
        text.replace("\\h", " ")
    } else {
        text
    };
    without_tags(&text, |name| {
        name.starts_with(|it: char| it.is_ascii_alphabetic())
    })
}

pub(super) fn srt(text: &str) -> String {
    let mut text = PlainText::new(text).normalize().replace("[br]", "\n");
    // These are escapes of ASS, unless they are part of a path.
    if !text.contains(":\\") {
        text = text.replace("\\N", "\n").replace("\\h", " ");
    }
    // Only a complete character reference counts, unlike that in `?a=1&copy=2`.
    let text = rewrite(&text, "&", |part| {
        let rest = part.trim_start_matches(|it: char| it.is_ascii_alphanumeric() || it == '#');
        [if rest.starts_with(';') { "&" } else { "&amp;" }, part]
    });
    without_tags(&text, |name| FOREIGN_TAGS.contains(&name))
}

/// A drawing has no text. It begins with `\p` and its scale, and ends with `\p0`.
pub(super) fn ass(text: &str) -> String {
    let mut is_drawing = false;
    let shown = rewrite(text, "{", |part| {
        let Some((overrides, rest)) = part.split_once('}') else {
            return ["{", part];
        };
        let scales = overrides.split("\\p").skip(1).flat_map(|it| it.get(..1));
        let scale = scales.flat_map(str::parse::<u8>).last();
        is_drawing = scale.map_or(is_drawing, |it| it > 0);
        ["", if is_drawing { "" } else { rest }]
    });
    shown
        .replace("\\N", "\n")
        .replace("\\n", " ")
        .replace("\\h", " ")
}

fn without_overrides(text: &str, opening: &'static str) -> String {
    rewrite(text, opening, |part| {
        part.split_once('}')
            .map_or([opening, part], |it| ["", it.1])
    })
}

/// Also decodes character references, and drops the pronunciations of ruby text.
fn without_tags(text: &str, is_tag: impl Fn(&str) -> bool) -> String {
    let text = rewrite(text, "<", |part| {
        let Some((tag, rest)) = part.split_once('>') else {
            return ["&lt;", part];
        };
        let is_time = tag
            .trim_start_matches(|it: char| it.is_ascii_digit())
            .starts_with(':');
        match tag
            .trim_start_matches('/')
            .split([' ', '.', '/'])
            .next()
            .unwrap_or_default()
        {
            "br" | "BR" => ["\n", rest],
            "rt" | "rp" if !tag.starts_with('/') => ["", ""],
            name if is_time || is_tag(name) => ["", rest],
            _ => ["&lt;", part],
        }
    });
    let texts = CueParser::new(&text).filter_map(|token| match token {
        CueToken::Text(text) => Some(text.normalize().to_owned()),
        _ => None,
    });
    texts.collect()
}

/// Replaces each `opening`, and the text from there to the next one, with the result of `replace` for that text.
fn rewrite<'a>(
    text: &'a str,
    opening: &str,
    replace: impl FnMut(&'a str) -> [&'a str; 2],
) -> String {
    let mut parts = text.split(opening);
    parts
        .next()
        .into_iter()
        .chain(parts.flat_map(replace))
        .collect()
}
