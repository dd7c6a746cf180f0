//! Converts remote HTML and text to bounded plain text.

use html5gum::{DefaultEmitter, Token, Tokenizer};

/// Further input is ignored. This leaves ample room for markup around the longest text that is kept.
const MAX_HTML_BYTES: usize = 64 * 1024;

/// Returns the text that a browser would show, as [`plain`] text.
pub(crate) fn from_html(html: &str, max_chars: usize) -> String {
    let html = &html[..html.floor_char_boundary(MAX_HTML_BYTES)];
    let mut emitter = DefaultEmitter::default();
    emitter.naively_switch_states(true);
    let mut text = String::new();
    let mut is_hidden = false;
    let mut is_preformatted = false;
    for Ok(token) in Tokenizer::new_with_emitter(html, emitter) {
        let (name, is_start) = match token {
            Token::StartTag(tag) => (tag.name, true),
            Token::EndTag(tag) => (tag.name, false),
            Token::String(run) if !is_hidden => {
                for c in String::from_utf8_lossy(&run).chars() {
                    if is_preformatted || !c.is_ascii_whitespace() {
                        text.push(c);
                    } else if !text.ends_with([' ', '\n']) {
                        text.push(' ');
                    }
                }
                continue;
            }
            _ => continue,
        };
        match name.as_slice() {
            b"script" | b"style" | b"iframe" | b"noscript" | b"title" => is_hidden = is_start,
            b"br" => text.push('\n'),
            b"li" | b"div" | b"tr" if !text.ends_with('\n') => text.push('\n'),
            b"td" | b"th" if !is_start => text.push(' '),
            b"p" | b"blockquote" | b"hr" | [b'h', b'1'..=b'6'] => text.push_str("\n\n"),
            b"pre" => {
                is_preformatted = is_start;
                text.push_str("\n\n");
            }
            _ => {}
        }
    }
    plain(&text, max_chars)
}

/// Removes control characters, direction overrides and repeated empty lines, and shortens the rest.
pub(crate) fn plain(text: &str, max_chars: usize) -> String {
    let is_override = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut text = text.replace('\t', " ");
    text.retain(|c| c == '\n' || !(c.is_control() || is_override(c)));
    let mut lines: Vec<&str> = text.trim().lines().map(str::trim_end).collect();
    lines.dedup_by(|a, b| a.is_empty() && b.is_empty());
    shorten(&lines.join("\n"), max_chars)
}

/// Returns at most `max_chars` characters, of which the last is an ellipsis if any were removed.
pub(crate) fn shorten(text: &str, max_chars: usize) -> String {
    if text.chars().nth(max_chars).is_none() {
        return text.to_owned();
    }
    let kept = text.chars().take(max_chars.saturating_sub(1));
    kept.chain(['…']).take(max_chars).collect()
}
