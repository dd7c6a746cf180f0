//! Parses the H.264 sequence parameter set (ITU-T H.264, 7.3.2.1.1 and E.1.1): frame size, pixel format and colour
//! description.

mod bit_reader;

use pixels::VideoSignal;

use self::bit_reader::{BitReader, unescaped};

/// A corrupt one is none: its video may still be a video.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sps {
    /// Width and height of the coded pictures, in whole blocks.
    pub(crate) coded: (u32, u32),
    /// Width and height of the shown part.
    pub(crate) size: (u32, u32),
    /// Bits of each number for light: 8 to 14.
    pub(crate) bit_depth: u32,
    /// Width and height of a pixel, as a ratio.
    pub(crate) pixel: Option<(u64, u64)>,
    pub(crate) signal: Option<VideoSignal>,
    /// `profile_idc`.
    profile: u32,
    is_interlaced: bool,
}

/// Of the first byte of a unit.
const KIND_BITS: u8 = 0x1f;
const KIND: u8 = 7;
/// More than scaling lists and all else before the end of what we read can take.
const BYTES_MAX: usize = 4096;

impl Sps {
    /// `None` for any other unit of a stream as well.
    pub(crate) fn parse(unit: &[u8]) -> Option<Self> {
        if unit.first()? & KIND_BITS != KIND {
            return None;
        }
        let bytes = unescaped(&unit[..unit.len().min(BYTES_MAX)]);
        let mut bits = BitReader::new(&bytes);
        bits.take(8)?;
        let profile = bits.take(8)?;
        // Constraints and level.
        bits.take(16)?;
        bits.exp_golomb()?;
        let (chroma, bit_depth) = match profile {
            44 | 83 | 86 | 100 | 110 | 118 | 122 | 128 | 134 | 135 | 138 | 139 | 244 => {
                high_profile(&mut bits)?
            }
            _ => (Chroma::Quarter, 8),
        };
        picture_order(&mut bits)?;
        // The most reference pictures.
        bits.exp_golomb()?;
        // Whether frame numbers may have gaps.
        bits.take(1)?;
        let coded = coded_size(&mut bits)?;
        let size = shown(&mut bits, &coded, chroma)?;
        let vui = vui(&mut bits).unwrap_or_default();
        Some(Self {
            coded: (coded.width, coded.height),
            size,
            bit_depth,
            pixel: vui.pixel,
            signal: vui.signal,
            profile,
            is_interlaced: coded.fields > 1,
        })
    }

    /// Returns whether the transfer function is PQ or HLG (ITU-T H.273).
    pub(crate) fn is_hdr(&self) -> bool {
        matches!(self.signal.and_then(|it| it.codes), Some([_, 16 | 18, _]))
    }

    /// Returns whether this is progressive SDR in the Baseline, Main or High profile, which all hardware decoders support.
    pub(crate) fn plays_everywhere(&self) -> bool {
        matches!(self.profile, 66 | 77 | 100) && !self.is_hdr() && !self.is_interlaced
    }
}

/// How many numbers there are for colours, of those for light.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Chroma {
    None,
    Quarter,
    Half,
    Full,
}

/// What only the higher profiles have. Also returns the bit depth.
fn high_profile(bits: &mut BitReader<'_>) -> Option<(Chroma, u32)> {
    let chroma = match bits.exp_golomb()? {
        0 => Chroma::None,
        1 => Chroma::Quarter,
        2 => Chroma::Half,
        3 => Chroma::Full,
        _ => return None,
    };
    if chroma == Chroma::Full {
        bits.take(1)?;
    }
    // More than 8 bits for light, and for colours.
    let bit_depth = bits.exp_golomb()?.checked_add(8)?;
    bits.exp_golomb()?;
    // A special case without loss.
    bits.take(1)?;
    if bits.take(1)? == 1 {
        let lists = if chroma == Chroma::Full { 12 } else { 8 };
        for number in 0..lists {
            if bits.take(1)? == 1 {
                scaling_list(bits, if number < 6 { 16 } else { 64 })?;
            }
        }
    }
    Some((chroma, bit_depth))
}

/// Each entry is the difference to the one before; one that makes 0 is the last that is written.
fn scaling_list(bits: &mut BitReader<'_>, entries: u32) -> Option<()> {
    let mut entry = 8;
    for _ in 0..entries {
        entry = (entry + bits.signed_exp_golomb()?).rem_euclid(256);
        if entry == 0 {
            break;
        }
    }
    Some(())
}

/// How pictures are numbered.
fn picture_order(bits: &mut BitReader<'_>) -> Option<()> {
    bits.exp_golomb()?;
    match bits.exp_golomb()? {
        0 => {
            bits.exp_golomb()?;
        }
        1 => {
            bits.take(1)?;
            bits.exp_golomb()?;
            bits.exp_golomb()?;
            for _ in 0..bits.exp_golomb()? {
                bits.exp_golomb()?;
            }
        }
        _ => {}
    }
    Some(())
}

/// Pictures as they are coded.
struct CodedSize {
    width: u32,
    height: u32,
    /// Pictures a frame: two if it is coded as two fields, every other row in each.
    fields: u32,
}

fn coded_size(bits: &mut BitReader<'_>) -> Option<CodedSize> {
    const SIDE: u32 = 16;
    let (columns, rows) = (bits.exp_golomb()?, bits.exp_golomb()?);
    let fields = if bits.take(1)? == 1 { 1 } else { 2 };
    // Fields have one more word on how they are coded.
    bits.take(fields)?;
    let side = |blocks: u32, size: u32| blocks.checked_add(1)?.checked_mul(size);
    Some(CodedSize {
        width: side(columns, SIDE)?,
        height: side(rows, SIDE * fields)?,
        fields,
    })
}

/// Returns the width and the height of their shown part.
fn shown(bits: &mut BitReader<'_>, coded: &CodedSize, chroma: Chroma) -> Option<(u32, u32)> {
    // Left, right, top, bottom, in steps that colours allow.
    let mut cut = [0; 4];
    if bits.take(1)? == 1 {
        for side in &mut cut {
            *side = bits.exp_golomb()?;
        }
    }
    let (column, row) = match chroma {
        Chroma::Quarter => (2, 2 * coded.fields),
        Chroma::Half => (2, coded.fields),
        Chroma::None | Chroma::Full => (1, coded.fields),
    };
    let left = |side: u32, step: u32, before: u32, after: u32| {
        let cut = before.checked_add(after)?.checked_mul(step)?;
        side.checked_sub(cut).filter(|side| *side > 0)
    };
    let width = left(coded.width, column, cut[0], cut[1])?;
    let height = left(coded.height, row, cut[2], cut[3])?;
    Some((width, height))
}

/// The beginning of the "video usability information".
#[derive(Default)]
struct Vui {
    pixel: Option<(u64, u64)>,
    signal: Option<VideoSignal>,
}

fn vui(bits: &mut BitReader<'_>) -> Option<Vui> {
    /// By their code.
    const PIXELS: [(u32, u32); 17] = [
        (0, 0),
        (1, 1),
        (12, 11),
        (10, 11),
        (16, 11),
        (40, 33),
        (24, 11),
        (20, 11),
        (32, 11),
        (80, 33),
        (18, 11),
        (15, 11),
        (64, 33),
        (160, 99),
        (4, 3),
        (3, 2),
        (2, 1),
    ];
    const OWN_PIXEL: u32 = 255;
    if bits.take(1)? == 0 {
        return None;
    }
    let mut pixel = (0, 0);
    if bits.take(1)? == 1 {
        pixel = match bits.take(8)? {
            OWN_PIXEL => (bits.take(16)?, bits.take(16)?),
            code => usize::try_from(code)
                .ok()
                .and_then(|code| PIXELS.get(code).copied())
                .unwrap_or_default(),
        };
    }
    if bits.take(1)? == 1 {
        bits.take(1)?;
    }
    let mut signal = None;
    if bits.take(1)? == 1 {
        bits.take(3)?;
        let is_full_range = bits.take(1)? == 1;
        let codes = match bits.take(1)? {
            0 => None,
            _ => Some([bits.byte()?, bits.byte()?, bits.byte()?]),
        };
        signal = Some(VideoSignal {
            is_full_range,
            codes,
        });
    }
    let pixel = (pixel.0 > 0 && pixel.1 > 0).then(|| (pixel.0.into(), pixel.1.into()));
    Some(Vui { pixel, signal })
}

#[cfg(test)]
mod tests {
    use super::bit_reader::escaped;
    use super::{Sps, VideoSignal, unescaped};

    /// From the `avcC` of clip1.mp4, clip2.mp4 and rotated.mp4.
    const BASELINE: [u8; 26] = [
        0x67, 0x42, 0xc0, 0x1f, 0xa6, 0x11, 0x05, 0xc1, 0x47, 0x97, 0xc0, 0x44, 0x00, 0x00, 0x03,
        0x00, 0x04, 0x00, 0x00, 0x03, 0x00, 0xa0, 0x3c, 0x60, 0xc8, 0x46,
    ];
    const HIGH: [u8; 28] = [
        0x67, 0x64, 0x00, 0x1f, 0xac, 0x76, 0x11, 0x05, 0xc1, 0x47, 0x97, 0xc0, 0x44, 0x00, 0x00,
        0x03, 0x00, 0x04, 0x00, 0x00, 0x03, 0x00, 0xa0, 0x3c, 0x60, 0xc6, 0x11, 0x80,
    ];
    const WIDE: [u8; 28] = [
        0x67, 0x64, 0x00, 0x1f, 0xac, 0x72, 0x04, 0x40, 0xa0, 0x2f, 0xf9, 0x70, 0x11, 0x00, 0x00,
        0x03, 0x00, 0x01, 0x00, 0x00, 0x03, 0x00, 0x28, 0x0f, 0x18, 0x31, 0x84, 0x60,
    ];

    /// Writes numbers as a stream has them.
    #[derive(Default)]
    struct Writer(String);

    impl Writer {
        fn bits(mut self, bits: &str) -> Self {
            self.0.push_str(bits);
            self
        }

        fn numbers(mut self, numbers: &[u32]) -> Self {
            for number in numbers {
                let bits = format!("{:b}", number + 1);
                self.0.push_str(&"0".repeat(bits.len() - 1));
                self.0.push_str(&bits);
            }
            self
        }

        /// With a one at the end, and what it takes to fill a byte.
        fn unit(mut self) -> Vec<u8> {
            self.0.push('1');
            while !self.0.len().is_multiple_of(8) {
                self.0.push('0');
            }
            let bytes = self.0.as_bytes().chunks(8).map(|bits| {
                let bits = std::str::from_utf8(bits).unwrap();
                u8::from_str_radix(bits, 2).unwrap()
            });
            escaped(&bytes.collect::<Vec<_>>())
        }
    }

    /// The kind, High profile and level 3.1, and the number of the set.
    fn high() -> Writer {
        Writer::default()
            .bits("01100111011001000000000000011111")
            .numbers(&[0])
    }

    #[test]
    fn sizes_of_real_ones() {
        for (unit, coded, size) in [
            (&BASELINE[..], (368, 640), (360, 640)),
            (&HIGH[..], (368, 640), (360, 640)),
            (&WIDE[..], (640, 368), (640, 360)),
        ] {
            let sps = Sps::parse(unit).unwrap();
            assert_eq!((sps.coded, sps.size), (coded, size));
            assert_eq!((sps.bit_depth, sps.signal), (8, None));
            assert_eq!(sps.pixel, Some((1, 1)));
        }
    }

    #[test]
    fn scaling_lists_pixels_and_colours() {
        // 4:2:0 and 8 bits; of eight lists the first has all its entries, the second ends at once.
        let lists = high()
            .numbers(&[1, 0, 0])
            .bits("011")
            .numbers(&[0; 16])
            .bits("1")
            .numbers(&[16])
            .bits("000000");
        // Order by type 1 with one offset, four references; 80x45 blocks, no cropping.
        let sizes = lists
            .numbers(&[0, 1])
            .bits("0")
            .numbers(&[0, 0, 1, 5, 4])
            .bits("0")
            .numbers(&[79, 44])
            .bits("110");
        // Pixels of 3:2 as explicit numbers, no overscan, full range, BT.709.
        let unit = sizes
            .bits("1111111111")
            .bits("0000000000000011")
            .bits("0000000000000010")
            .bits("0")
            .bits("110111")
            .bits("000000010000000100000001")
            .unit();
        let sps = Sps::parse(&unit).unwrap();
        assert_eq!((sps.coded, sps.size), ((1280, 720), (1280, 720)));
        assert_eq!(sps.pixel, Some((3, 2)));
        let signal = VideoSignal {
            is_full_range: true,
            codes: Some([1, 1, 1]),
        };
        assert_eq!(sps.signal, Some(signal));
    }

    #[test]
    fn grey_pictures_are_cut_by_the_row() {
        // 4:0:0 of 10 bits, 20x12 blocks, twelve rows less at the bottom.
        let unit = high()
            .numbers(&[0, 2, 2])
            .bits("00")
            .numbers(&[0, 0, 0, 1])
            .bits("0")
            .numbers(&[19, 11])
            .bits("111")
            .numbers(&[0, 0, 0, 12])
            .bits("0")
            .unit();
        let sps = Sps::parse(&unit).unwrap();
        assert_eq!(sps.bit_depth, 10);
        assert_eq!((sps.coded, sps.size), ((320, 192), (320, 180)));
    }

    #[test]
    fn a_corrupt_parameter_set_is_rejected_without_a_panic() {
        assert_eq!(Sps::parse(&[]), None);
        assert_eq!(Sps::parse(&[0x68, 1, 2, 3]), None, "another kind");
        for end in 0..11 {
            assert_eq!(Sps::parse(&HIGH[..end]), None, "{end} bytes");
        }
        for at in 1..HIGH.len() {
            for byte in [0, 1, 0x55, 0xff] {
                let mut bent = HIGH;
                bent[at] = byte;
                if let Some(sps) = Sps::parse(&bent) {
                    assert!(sps.size.0 > 0 && sps.size.1 > 0);
                }
            }
        }
    }

    #[test]
    fn escapes_go_and_come_back() {
        assert_eq!(unescaped(&BASELINE).len(), 24);
        for unit in [&BASELINE[..], &HIGH, &WIDE] {
            assert_eq!(escaped(&unescaped(unit)), unit);
        }
    }
}
