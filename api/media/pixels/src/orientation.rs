//! Rotates and mirrors pictures.
use image::RgbImage;
use image::imageops::{flip_horizontal_in_place, rotate90, rotate180, rotate270};

/// What to do with a decoded picture before it is shown: turn it clockwise, then swap left and right if it
/// is mirrored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Orientation {
    #[default]
    Upright,
    By90,
    By180,
    By270,
    Mirrored,
    By90Mirrored,
    By180Mirrored,
    By270Mirrored,
}

impl Orientation {
    /// Whether it swaps width and height.
    pub fn is_sideways(self) -> bool {
        matches!(
            self,
            Orientation::By90
                | Orientation::By270
                | Orientation::By90Mirrored
                | Orientation::By270Mirrored
        )
    }

    pub fn is_mirrored(self) -> bool {
        matches!(
            self,
            Orientation::Mirrored
                | Orientation::By90Mirrored
                | Orientation::By180Mirrored
                | Orientation::By270Mirrored
        )
    }
}

/// Returns a decoded picture as it is shown.
pub fn turned(picture: RgbImage, orientation: Orientation) -> RgbImage {
    let mut turned = match orientation {
        Orientation::Upright | Orientation::Mirrored => picture,
        Orientation::By90 | Orientation::By90Mirrored => rotate90(&picture),
        Orientation::By180 | Orientation::By180Mirrored => rotate180(&picture),
        Orientation::By270 | Orientation::By270Mirrored => rotate270(&picture),
    };
    if orientation.is_mirrored() {
        flip_horizontal_in_place(&mut turned);
    }
    turned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_ways_to_turn_a_picture() {
        for (orientation, expected) in [
            (Orientation::Upright, b"ABCD"),
            (Orientation::By90, b"CADB"),
            (Orientation::By180, b"DCBA"),
            (Orientation::By270, b"BDAC"),
            (Orientation::Mirrored, b"BADC"),
            (Orientation::By90Mirrored, b"ACBD"),
            (Orientation::By180Mirrored, b"CDAB"),
            (Orientation::By270Mirrored, b"DBCA"),
        ] {
            let corners = b"ABCD".iter().flat_map(|corner| [*corner; 3]).collect();
            let picture = turned(RgbImage::from_raw(2, 2, corners).unwrap(), orientation);
            let found: Vec<u8> = picture.pixels().map(|pixel| pixel.0[0]).collect();
            assert_eq!(found, expected, "{orientation:?}");
        }
    }
}
