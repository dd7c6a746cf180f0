//! Makes long, deep and corrupt inputs from valid samples.
use harness::rng::Rng;
use tests::fuzz::mutate::mutate;
use tests::fuzz::videos::Clip;

/// Characters of each length in UTF-8, and ones that combine, are invisible, or expand when they are normalised.
const NON_ASCII: [&str; 12] = [
    "é", "好", "😀", "\u{301}", "\u{200d}", "\u{202e}", "\u{fdfa}", "한", "\u{1100}", "ß", "２",
    "好a1 ",
];
/// The longest part of a sample that is repeated.
const REPEATED_BYTES_MAX: usize = 80;

pub(crate) enum Samples {
    /// Valid inputs, and the pieces of their syntax that nest or separate.
    Texts(Vec<String>, &'static [&'static str]),
    Clips(Vec<Clip>),
}

/// Returns an input of at most `bytes_max` bytes. With `is_non_ascii`, a text only gets runs of non-ASCII characters.
pub(crate) fn generate(
    samples: &Samples,
    bytes_max: usize,
    is_non_ascii: bool,
    rng: &mut Rng,
) -> Vec<u8> {
    match samples {
        Samples::Texts(texts, syntax) => {
            let mut text = pick(texts, rng).clone();
            for _ in 0..rng.between(1, 3) {
                let at = text.floor_char_boundary(rng.index(text.len() + 1));
                let end = text.floor_char_boundary(at + rng.index(REPEATED_BYTES_MAX));
                let unit = match rng.below(4) {
                    kind if kind == 0 || is_non_ascii => (*pick(&NON_ASCII, rng)).to_owned(),
                    1 => (*pick(syntax, rng)).to_owned(),
                    2 => [*pick(syntax, rng), *pick(&NON_ASCII, rng)].concat(),
                    _ => text[at..end].to_owned(),
                };
                let count = length(bytes_max - text.len(), rng) / unit.len().max(1);
                text.insert_str(at, &unit.repeat(count));
            }
            let mut bytes = text.into_bytes();
            if !is_non_ascii && rng.in_thousand(400) {
                mutate(&mut bytes, rng);
            }
            bytes.truncate(bytes_max);
            bytes
        }
        Samples::Clips(clips) => {
            let mut bytes = pick(clips, rng).mutated(rng);
            if rng.in_thousand(200) {
                grow_index(&mut bytes, bytes_max, rng);
            }
            bytes
        }
    }
}

fn pick<'a, T>(from: &'a [T], rng: &mut Rng) -> &'a T {
    rng.pick(from).expect("there are some")
}

/// Returns `most` in an eighth of the cases. Otherwise each order of magnitude below it is as likely.
fn length(most: usize, rng: &mut Rng) -> usize {
    match rng.below(8) {
        0 => most,
        _ => most >> rng.below(u64::from(usize::BITS - most.leading_zeros()) + 1),
    }
}

/// Adds boxes at the end of an MP4's index, side by side or within each other. Any other file gets them at its end.
fn grow_index(file: &mut Vec<u8>, bytes_max: usize, rng: &mut Rng) {
    let name = *pick(&[b"free", b"trak", b"udta", b"meta", b"moof"], rng);
    let count = length(bytes_max.saturating_sub(file.len()), rng) / 8;
    let count = u32::try_from(count).expect("an index has less than 4 GiB");
    let boxes = match rng.in_thousand(500) {
        true => [8_u32.to_be_bytes(), *name].concat().repeat(count as usize),
        false => Vec::from_iter((1..=count).rev().map(|it| [(it * 8).to_be_bytes(), *name]))
            .into_flattened()
            .into_flattened(),
    };
    let mut end = file.len();
    if let Some(start) = memchr::memmem::find(file, b"moov").and_then(|at| at.checked_sub(4)) {
        let size = file[start..].first_chunk_mut().expect("the name follows");
        let old = u32::from_be_bytes(*size);
        *size = old.wrapping_add(count * 8).to_be_bytes();
        end = end.min(start + old as usize);
    }
    let rest = file.split_off(end);
    file.extend_from_slice(&boxes);
    file.extend_from_slice(&rest);
}
