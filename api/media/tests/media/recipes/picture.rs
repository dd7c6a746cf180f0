//! Draws the test picture: four strong colours in the corners of a grey ground. It shows wrong colours,
//! turns, mirroring, cuts and shapes.
//!
//! It is written in the form that an encoder gets, so no colour converter of ffmpeg is involved.

use image::RgbImage;

/// By their letters in `table.txt`.
const COLORS: [(char, [u8; 3]); 4] = [
    ('R', [200, 40, 40]),
    ('G', [40, 160, 60]),
    ('B', [40, 70, 200]),
    ('Y', [220, 200, 60]),
];
const GREY: [u8; 3] = [128; 3];
const BLACK: [u8; 3] = [0; 3];

/// How a colour is coded: one number for its brightness and two for its tint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Coding {
    /// Its code in ISO/IEC 23091-2.
    pub(crate) matrix: u8,
    /// The shares of red and blue in the brightness.
    red: f64,
    blue: f64,
    /// Black is 0 and white 255, instead of 16 and 235.
    pub(crate) is_full_range: bool,
}

impl Coding {
    /// Parses `601`, `709` or `2020`, followed by `-full` for the full range.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let (matrix, is_full_range) = match name.strip_suffix("-full") {
            Some(matrix) => (matrix, true),
            None => (name, false),
        };
        let (matrix, red, blue) = match matrix {
            "601" => (6, 0.299, 0.114),
            "709" => (1, 0.2126, 0.0722),
            "2020" => (9, 0.2627, 0.0593),
            _ => return None,
        };
        Some(Self {
            matrix,
            red,
            blue,
            is_full_range,
        })
    }

    fn encode(self, color: [u8; 3]) -> [u8; 3] {
        let [red, green, blue] = color.map(|part| f64::from(part) / 255.0);
        let light = self.red * red + (1.0 - self.red - self.blue) * green + self.blue * blue;
        let blueness = (blue - light) / (2.0 * (1.0 - self.blue));
        let redness = (red - light) / (2.0 * (1.0 - self.red));
        let (black, lights, tints) = self.range();
        [
            byte(black + lights * light),
            byte(128.0 + tints * blueness),
            byte(128.0 + tints * redness),
        ]
    }

    fn decode(self, [light, blueness, redness]: [u8; 3]) -> [u8; 3] {
        let (black, lights, tints) = self.range();
        let light = (f64::from(light) - black) / lights;
        let [blueness, redness] = [blueness, redness].map(|tint| (f64::from(tint) - 128.0) / tints);
        let red = light + 2.0 * (1.0 - self.red) * redness;
        let blue = light + 2.0 * (1.0 - self.blue) * blueness;
        let green = (light - self.red * red - self.blue * blue) / (1.0 - self.red - self.blue);
        [red, green, blue].map(|part| byte(part * 255.0))
    }

    /// Returns the value of black, and the ranges of brightness and of tint.
    fn range(self) -> (f64, f64, f64) {
        match self.is_full_range {
            true => (0.0, 255.0, 255.0),
            false => (16.0, 219.0, 224.0),
        }
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "floats saturate"
)]
fn byte(number: f64) -> u8 {
    number.round() as u8
}

/// Returns the colours of these letters, when one coding is read as another. With `is_grey` only the
/// brightness is used.
pub(crate) fn seen(letters: &str, coded: Coding, read: Coding, is_grey: bool) -> [[u8; 3]; 4] {
    let colors = letters.chars().map(|character| {
        let color = COLORS.iter().find(|(name, _)| *name == character);
        let (_, color) = color.unwrap_or_else(|| panic!("no colour is called {character}"));
        let [light, blueness, redness] = coded.encode(*color);
        match is_grey {
            true => read.decode([light, 128, 128]),
            false => read.decode([light, blueness, redness]),
        }
    });
    let colors: Vec<[u8; 3]> = colors.collect();
    colors.try_into().expect("a picture has four corners")
}

#[derive(Clone, Copy, Debug)]
enum Scene {
    /// Red and green above, blue and yellow below.
    Still,
    /// The same, turned by 180 degrees.
    Turned,
    Black,
}

impl Scene {
    /// Returns the colours of the corners and of the ground.
    fn colors(self) -> ([[u8; 3]; 4], [u8; 3]) {
        let mut corners = COLORS.map(|(_, color)| color);
        match self {
            Scene::Still => {}
            Scene::Turned => corners.reverse(),
            Scene::Black => return ([BLACK; 4], BLACK),
        }
        (corners, GREY)
    }
}

/// The input of the encoder, with 25 pictures per second.
#[derive(Debug)]
pub(crate) struct SourceVideo {
    pub(crate) size: (usize, usize),
    pub(crate) coding: Coding,
    scenes: Vec<(Scene, usize)>,
}

impl SourceVideo {
    /// Parses a text like `320x180 709 black*5 still*20`. Without scenes there are five still pictures.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let (width, height) = words.next()?.split_once('x')?;
        let mut source_video = Self {
            size: (width.parse().ok()?, height.parse().ok()?),
            coding: Coding::named("601")?,
            scenes: Vec::new(),
        };
        for word in words {
            if let Some(coding) = Coding::named(word) {
                source_video.coding = coding;
                continue;
            }
            let (scene, pictures) = word.split_once('*')?;
            let scene = match scene {
                "still" => Scene::Still,
                "turned" => Scene::Turned,
                "black" => Scene::Black,
                _ => return None,
            };
            source_video.scenes.push((scene, pictures.parse().ok()?));
        }
        if source_video.scenes.is_empty() {
            source_video.scenes.push((Scene::Still, 5));
        }
        Some(source_video)
    }

    /// Returns all pictures, for ffmpeg's `-f rawvideo -pixel_format yuv420p`.
    pub(crate) fn frames(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (scene, pictures) in &self.scenes {
            let picture = self.picture(*scene);
            for _ in 0..*pictures {
                bytes.extend(&picture);
            }
        }
        bytes
    }

    fn picture(&self, scene: Scene) -> Vec<u8> {
        let (corners, ground) = scene.colors();
        let corners = corners.map(|color| self.coding.encode(color));
        let ground = self.coding.encode(ground);
        let (width, height) = self.size;
        let half = (width.div_ceil(2), height.div_ceil(2));
        let mut bytes = Vec::new();
        for (plane, (width, height)) in [self.size, half, half].into_iter().enumerate() {
            for y in 0..height {
                bytes.extend((0..width).map(|x| {
                    // A corner takes a quarter of the width and of the height.
                    let numbers = match (4 * x / width, 4 * y / height) {
                        (0, 0) => corners[0],
                        (3, 0) => corners[1],
                        (0, 3) => corners[2],
                        (3, 3) => corners[3],
                        _ => ground,
                    };
                    numbers[plane]
                }));
            }
        }
        bytes
    }
}

/// Returns the mean colours of the four corners, in the range from `from` to `to` percent of each side.
pub(crate) fn corners(picture: &RgbImage, from: u32, to: u32) -> [[u32; 3]; 4] {
    let (width, height) = picture.dimensions();
    let places = |side: u32| side * from / 100..=side * to / 100;
    let corners = [(false, false), (true, false), (false, true), (true, true)];
    corners.map(|(is_right, is_low)| {
        let mut sums = [0; 3];
        let mut count = 0;
        for y in places(height) {
            for x in places(width) {
                let x = if is_right { width - 1 - x } else { x };
                let y = if is_low { height - 1 - y } else { y };
                for (sum, part) in sums.iter_mut().zip(picture.get_pixel(x, y).0) {
                    *sum += u32::from(part);
                }
                count += 1;
            }
        }
        sums.map(|sum| sum / count)
    })
}

/// The wrong colours were measured on old covers, which were always decoded by BT.601 and the limited
/// range.
#[test]
fn a_wrong_coding_gives_wrong_colors() {
    let [usual, hd, full] = ["601", "709", "601-full"].map(|name| Coding::named(name).unwrap());
    for (coded, read, expected) in [
        (hd, usual, [186, 23, 42]),
        (full, usual, [212, 30, 29]),
        (full, full, [200, 40, 40]),
    ] {
        let found = seen("RGBY", coded, read, false)[0];
        let off = found.iter().zip(expected).map(|(a, b)| a.abs_diff(b));
        assert!(off.max() < Some(3), "{found:?} instead of {expected:?}");
    }
}
