//! Converts a decoded frame to RGB as Chromium does, so that a cover has the same colours as its video.
//!
//! Chromium uses a colour description only if it has all three parts: primaries, transfer and matrix. Otherwise it
//! guesses (`OnNewFrame` in `media/filters/ffmpeg_video_decoder.cc`, `AVStreamToVideoDecoderConfig` in
//! `media/ffmpeg/ffmpeg_common.cc`).

/// How the numbers of a picture become colours: the codes of ISO/IEC 23091-2, as in `colr` boxes and
/// H.264.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColorSpace {
    /// 1 is BT.709, 5 and 6 are BT.601, 9 is BT.2020.
    pub matrix: u8,
    /// Black is 0 and white 255, instead of 16 and 235.
    pub is_full_range: bool,
    /// The meaning of red, green and blue: 1 is that of screens, 5 of European television, 9 of BT.2020.
    pub primaries: u8,
}

/// What the numbers of a picture mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VideoSignal {
    pub is_full_range: bool,
    /// Codes of the primaries, the transfer and the matrix.
    pub codes: Option<[u8; 3]>,
}

/// Codes of matrices.
const RGB: u8 = 0;
const BT709: u8 = 1;
const UNKNOWN: u8 = 2;
const BT601: u8 = 6;

/// The primaries of screens, and of videos that name none.
const SCREEN: u8 = 1;

impl ColorSpace {
    /// Makes a description from the codes of primaries, transfer and matrix; `None` if one is missing.
    pub fn described(codes: [u8; 3], is_full_range: bool) -> Option<Self> {
        let [primaries, transfer, matrix] = codes;
        // 0 and 3 are reserved, except 0 as a matrix.
        let is_known = |code: u8| !matches!(code, 0 | UNKNOWN | 3);
        let is_complete =
            is_known(primaries) && is_known(transfer) && (matrix == RGB || is_known(matrix));
        is_complete.then_some(Self {
            matrix,
            is_full_range,
            primaries,
        })
    }

    /// Returns the colours of a video with so many lines, from its stream, its container, or a guess.
    pub fn of(stream: Option<VideoSignal>, container: Option<Self>, lines: u32) -> Self {
        const HD_LINES: u32 = 720;
        let limited = |matrix: u8| Self {
            matrix,
            is_full_range: false,
            primaries: SCREEN,
        };
        let output = match stream {
            Some(VideoSignal {
                is_full_range,
                codes: Some(codes),
            }) if codes != [UNKNOWN; 3] => Self::described(codes, is_full_range),
            Some(VideoSignal { is_full_range, .. }) => {
                // The same as for a JPEG.
                let color = container.or(is_full_range.then_some(limited(BT601)));
                color.map(|color| Self {
                    is_full_range,
                    ..color
                })
            }
            // If only the container says "full range", Chromium ignores its matrix and reads the picture
            // like a JPEG. Seen with Chromium 156; a test checks the installed version.
            None => container.map(|color| match color.is_full_range {
                true => Self {
                    is_full_range: true,
                    ..limited(BT601)
                },
                false => color,
            }),
        };
        match output {
            // Some encoders write this for ordinary pictures.
            Some(Self { matrix: RGB, .. }) => limited(BT709),
            Some(color) if color.weights().is_some() => color,
            _ if lines < HD_LINES => limited(BT601),
            _ => limited(BT709),
        }
    }

    /// Returns the shares of red and blue in the brightness of a pixel; green has the rest. `None` for
    /// other kinds of matrices.
    fn weights(self) -> Option<(f32, f32)> {
        match self.matrix {
            BT709 => Some((0.2126, 0.0722)),
            // The colour television of the United States before BT.601.
            4 => Some((0.30, 0.11)),
            5 | BT601 => Some((0.299, 0.114)),
            // SMPTE 240M.
            7 => Some((0.212, 0.087)),
            // BT.2020 without constant luminance.
            9 => Some((0.2627, 0.0593)),
            _ => None,
        }
    }
}

/// Converts brightness and two colour differences (YCbCr) to red, green and blue.
pub(crate) struct RgbConverter {
    black: f32,
    light: f32,
    red: f32,
    green: (f32, f32),
    blue: f32,
    /// For videos with other primaries than those of screens.
    gamut: Option<Gamut>,
}

impl RgbConverter {
    pub(crate) fn new(color: ColorSpace) -> Self {
        let (red, blue) = color.weights().unwrap_or((0.299, 0.114));
        // The value of black, the range from black to white, and the range of a colour difference.
        let (black, light, span) = if color.is_full_range {
            (0.0, 255.0, 255.0)
        } else {
            (16.0, 219.0, 224.0)
        };
        let by_blue = 2.0 * (1.0 - blue) * 255.0 / span;
        let by_red = 2.0 * (1.0 - red) * 255.0 / span;
        let green = 1.0 - red - blue;
        Self {
            black,
            light: 255.0 / light,
            red: by_red,
            green: (by_blue * blue / green, by_red * red / green),
            blue: by_blue,
            gamut: Gamut::of(color.primaries),
        }
    }

    pub(crate) fn rgb(&self, light: u8, blue: u8, red: u8) -> [u8; 3] {
        let light = (f32::from(light) - self.black) * self.light;
        let blue = f32::from(blue) - 128.0;
        let red = f32::from(red) - 128.0;
        let mixed = [
            light + red * self.red,
            light - blue * self.green.0 - red * self.green.1,
            light + blue * self.blue,
        ];
        let mixed = mixed.map(whole);
        match &self.gamut {
            Some(gamut) => gamut.rgb(mixed),
            None => mixed,
        }
    }
}

/// Converts the red, green and blue of a video to those of a screen.
struct Gamut {
    /// How much each colour of the video adds to each colour of the screen.
    shares: [[f32; 3]; 3],
    /// The linear light for each value of a colour.
    light: Vec<f32>,
    /// The value for each amount of light, in equal steps.
    numbers: Vec<u8>,
}

impl Gamut {
    /// Enough steps for the darkest values.
    const STEPS: u16 = 1 << 12;

    /// `None` for primaries that Chromium does not convert, and for rare ones.
    fn of(primaries: u8) -> Option<Self> {
        let shares = match primaries {
            // European television; HandBrake and many phones write this.
            5 => [
                [1.0440, -0.0440, 0.0],
                [0.0, 1.0, 0.0],
                [0.0, 0.0118, 0.9882],
            ],
            // BT.2020.
            9 => [
                [1.6605, -0.5876, -0.0729],
                [-0.1246, 1.1329, -0.0083],
                [-0.0182, -0.1006, 1.1187],
            ],
            // Display P3, and digital cinema.
            11 | 12 => [
                [1.2249, -0.2249, 0.0],
                [-0.0421, 1.0421, 0.0],
                [-0.0196, -0.0786, 1.0983],
            ],
            _ => return None,
        };
        // Chromium uses the curve of sRGB for all ordinary videos.
        let light = |number: u8| {
            let number = f32::from(number) / 255.0;
            if number <= 0.04045 {
                number / 12.92
            } else {
                ((number + 0.055) / 1.055).powf(2.4)
            }
        };
        let number = |step: u16| {
            let light = f32::from(step) / f32::from(Self::STEPS);
            let number = if light <= 0.003_130_8 {
                light * 12.92
            } else {
                1.055 * light.powf(1.0 / 2.4) - 0.055
            };
            whole(number * 255.0)
        };
        Some(Self {
            shares,
            light: (0..=u8::MAX).map(light).collect(),
            numbers: (0..=Self::STEPS).map(number).collect(),
        })
    }

    fn rgb(&self, video: [u8; 3]) -> [u8; 3] {
        let [red, green, blue] = video.map(|number| self.light[usize::from(number)]);
        self.shares.map(|[by_red, by_green, by_blue]| {
            let light = red * by_red + green * by_green + blue * by_blue;
            let step = light.clamp(0.0, 1.0) * f32::from(Self::STEPS);
            #[allow(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "it is one of the steps"
            )]
            self.numbers[(step + 0.5) as usize]
        })
    }
}

/// Rounds to the nearest value of a colour.
fn whole(part: f32) -> u8 {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "floats saturate"
    )]
    let whole = (part + 0.5) as u8;
    whole
}

#[cfg(test)]
mod tests {
    use super::{BT601, BT709, ColorSpace, RgbConverter, SCREEN, VideoSignal};

    fn color(matrix: u8, is_full_range: bool) -> ColorSpace {
        ColorSpace {
            matrix,
            is_full_range,
            primaries: SCREEN,
        }
    }

    #[test]
    fn a_corner_of_a_real_clip_in_each_way_that_it_is_written() {
        let rows = [
            (color(BT709, false), (80, 112, 198)),
            (color(BT601, false), (91, 104, 198)),
            (color(BT709, true), (74, 110, 208)),
            (color(BT601, true), (88, 101, 208)),
            (color(9, false), (86, 108, 198)),
        ];
        for (color, (light, blue, red)) in rows {
            let found = RgbConverter::new(color).rgb(light, blue, red);
            for (found, expected) in found.into_iter().zip([200_u8, 40, 40]) {
                assert!(found.abs_diff(expected) <= 3, "{color:?}: {found}");
            }
        }
        assert_eq!(
            RgbConverter::new(color(BT709, false)).rgb(235, 128, 128),
            [255; 3]
        );
        assert_eq!(
            RgbConverter::new(color(BT709, false)).rgb(0, 128, 128),
            [0; 3]
        );
    }

    #[test]
    fn other_primaries_become_those_of_screens() {
        // What Chromium 156 shows of the four corners of a clip.
        let corners = [[200, 40, 40], [40, 180, 60], [40, 60, 200], [210, 200, 40]];
        let rows = [
            (1, corners),
            (
                5,
                [[203, 40, 39], [6, 180, 64], [39, 60, 197], [211, 200, 47]],
            ),
            (6, corners),
            (9, [[247, 0, 26], [0, 190, 18], [0, 59, 207], [223, 199, 0]]),
            (
                12,
                [[217, 0, 24], [0, 183, 33], [34, 61, 206], [213, 200, 0]],
            ),
        ];
        for (primaries, expected) in rows {
            let converter = RgbConverter::new(ColorSpace {
                primaries,
                ..color(BT601, true)
            });
            for ([red, green, blue], expected) in corners.into_iter().zip(expected) {
                #[allow(
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss,
                    reason = "floats saturate"
                )]
                let part = |part: f32| (part + 0.5) as u8;
                let red = f32::from(red);
                let green = f32::from(green);
                let blue = f32::from(blue);
                let light = 0.299 * red + 0.587 * green + 0.114 * blue;
                let blue = part((blue - light) / 1.772 + 128.0);
                let red = part((red - light) / 1.402 + 128.0);
                let found = converter.rgb(part(light), blue, red);
                let off = found.iter().zip(expected).map(|(a, b)| a.abs_diff(b));
                assert!(
                    off.max() <= Some(6),
                    "{primaries}: {found:?}, not {expected:?}"
                );
            }
            assert_eq!(converter.rgb(255, 128, 128), [255; 3]);
            assert_eq!(converter.rgb(0, 128, 128), [0; 3]);
        }
    }

    #[test]
    fn the_stream_counts_before_the_container_and_a_guess() {
        let of = |codes, is_full_range, container, lines| {
            let stream = VideoSignal {
                is_full_range,
                codes,
            };
            ColorSpace::of(Some(stream), container, lines)
        };
        let other = Some(color(9, true));
        assert_eq!(ColorSpace::of(None, None, 719), color(BT601, false));
        assert_eq!(ColorSpace::of(None, None, 720), color(BT709, false));
        assert_eq!(ColorSpace::of(None, other, 180), color(BT601, true));
        assert_eq!(
            ColorSpace::of(None, Some(color(9, false)), 180),
            color(9, false)
        );
        assert_eq!(of(Some([1; 3]), true, other, 180), color(BT709, true));
        assert_eq!(of(None, false, other, 180), color(9, false));
        assert_eq!(of(None, true, None, 720), color(BT601, true));
        assert_eq!(
            of(Some([2, 2, 1]), true, None, 180),
            color(BT601, false),
            "a half of a description"
        );
        assert_eq!(of(Some([1, 1, 0]), true, None, 180), color(BT709, false));
        assert_eq!(
            of(Some([1, 1, 8]), false, None, 180),
            color(BT601, false),
            "a matrix of another kind"
        );
    }
}
