//! Makes large or distinct videos from a clip that is already clean, so that a node serves them byte for byte.
//!
//! A node drops boxes that are appended to a video. The extra bytes are therefore H.264 filler data in the last frame.

/// Returns `clip` with `filler` inside its last frame.
///
/// # Panics
/// Like [`around_filler`].
#[must_use]
pub fn with_filler(clip: &[u8], filler: &[u8]) -> Vec<u8> {
    let (head, tail) = around_filler(clip, filler.len() as u64);
    [&head, filler, &tail].concat()
}

/// Returns what comes before and after a filler of `bytes`, for a caller that streams it.
///
/// # Panics
/// Unless `clip` is a cleaned MP4 with H.264 and audio, such as `clip1.mp4`, and the result is below 4 GB.
#[must_use]
pub fn around_filler(clip: &[u8], bytes: u64) -> (Vec<u8>, Vec<u8>) {
    let word =
        |at: usize| u32::from_be_bytes(*clip[at..].first_chunk().expect("four bytes")) as usize;
    let find = |name: &[u8], from: usize| {
        let found = clip[from..].windows(4).position(|four| four == name);
        from + found.expect("a clip with video and audio") + 4
    };
    // The positions of a list's entries, given the position of its counter.
    let entries = |count: usize| (1..=word(count)).map(move |entry| count + 4 * entry);
    let sizes = find(b"stsz", 0) + 8;
    let video = find(b"stco", 0) + 4;
    let last_chunk = entries(video).map(word).max().expect("a frame");
    let audio = entries(find(b"stco", video) + 4);
    let later: Vec<_> = audio.filter(|at| word(*at) > last_chunk).collect();
    let end = later.first().map_or(clip.len(), |at| word(*at));

    // A NAL unit: its length, its type, the filler, and an end mark.
    let unit = u32::try_from(bytes + 2).expect("less than 4 GB");
    let mut head = clip[..end].to_vec();
    let last_size = sizes + 4 * word(sizes);
    let mdat_size = find(b"mdat", video) - 8;
    for at in later.into_iter().chain([last_size, mdat_size]) {
        let grown = u32::try_from(word(at) + 4 + unit as usize).expect("less than 4 GB");
        head[at..at + 4].copy_from_slice(&grown.to_be_bytes());
    }
    head.extend(unit.to_be_bytes());
    head.push(12);
    (head, [&[0x80], &clip[end..]].concat())
}
