//! A decoded frame. It is downscaled as luma and chroma samples, which are half as many as RGB samples, so that
//! only the remaining pixels need colour conversion.

use image::RgbImage;

use crate::color::{ColorSpace, RgbConverter};

/// The shown part of a decoded picture.
pub struct YuvFrame<'a> {
    luma: Plane<'a>,
    /// The differences of blue and of red; grey pictures have none.
    chroma: Option<[Plane<'a>; 2]>,
}

/// Numbers in rows.
#[derive(Clone, Copy)]
pub struct Plane<'a> {
    numbers: &'a [u8],
    /// From the beginning of a row to that of the next.
    stride: usize,
    width: usize,
    height: usize,
}

impl<'a> YuvFrame<'a> {
    /// `None` if there is nothing in it, or less than its size says.
    pub fn new(luma: Plane<'a>, chroma: Option<[Plane<'a>; 2]>) -> Option<Self> {
        let is_whole = luma.is_whole() && chroma.iter().flatten().all(Plane::is_whole);
        is_whole.then_some(Self { luma, chroma })
    }

    /// Width and height.
    pub fn size(&self) -> (u32, u32) {
        let side = |side: usize| u32::try_from(side).unwrap_or(u32::MAX);
        (side(self.luma.width), side(self.luma.height))
    }

    /// How light the picture is where it is lightest, but for a hundredth of its pixels: a few of them may
    /// be noise, or the sign of a television station. 0 is black, 255 is white.
    pub fn lightness(&self, color: ColorSpace) -> u8 {
        /// A sample of the rows, and of the numbers in each.
        const SEEN_MAX: usize = 200;
        let mut counts = [0_u32; 256];
        let mut all = 0;
        for row in (0..self.luma.height).step_by(self.luma.height.div_ceil(SEEN_MAX)) {
            let numbers = self.luma.row(row).iter();
            for number in numbers.step_by(self.luma.width.div_ceil(SEEN_MAX)) {
                counts[usize::from(*number)] += 1;
                all += 1;
            }
        }
        let mut lighter = 0;
        let number = (0..=u8::MAX).rev().find(|number| {
            lighter += counts[usize::from(*number)];
            lighter * 100 > all
        });
        let [lightness, ..] = RgbConverter::new(color).rgb(number.unwrap_or_default(), 128, 128);
        lightness
    }

    /// The picture in another size, which is not zero, with its colours mixed.
    pub fn scaled(&self, (width, height): (u32, u32), color: ColorSpace) -> Option<RgbImage> {
        let size = (usize::try_from(width).ok()?, usize::try_from(height).ok()?);
        let luma = self.luma.scaled(size);
        let [blue, red] = match &self.chroma {
            Some(chroma) => chroma.map(|plane| plane.scaled(size)),
            None => [vec![128; luma.len()], vec![128; luma.len()]],
        };
        let converter = RgbConverter::new(color);
        let mut pixels = Vec::with_capacity(luma.len() * 3);
        for ((luma, blue), red) in luma.iter().zip(&blue).zip(&red) {
            pixels.extend(converter.rgb(*luma, *blue, *red));
        }
        RgbImage::from_raw(width, height, pixels)
    }
}

impl<'a> Plane<'a> {
    /// `stride` counts from the beginning of a row to that of the next.
    pub fn new(numbers: &'a [u8], stride: usize, (width, height): (usize, usize)) -> Self {
        Self {
            numbers,
            stride,
            width,
            height,
        }
    }

    /// Whether every row is there, and something in it.
    fn is_whole(&self) -> bool {
        let last = self.height.saturating_sub(1) * self.stride;
        self.width > 0
            && self.height > 0
            && self.width <= self.stride
            && last + self.width <= self.numbers.len()
    }

    fn row(&self, row: usize) -> &'a [u8] {
        &self.numbers[row * self.stride..][..self.width]
    }

    /// The same in so many columns and rows, one row after another.
    fn scaled(self, (width, height): (usize, usize)) -> Vec<u8> {
        /// Makes the whole number below the one next to it.
        const HALF: u32 = ONE / 2;
        let columns = shares(self.width, width);
        let mut scaled = Vec::with_capacity(width * height);
        let mut sums = vec![0; self.width];
        for (first, shares) in shares(self.height, height) {
            sums.fill(HALF);
            for (row, share) in (first..).zip(&shares) {
                for (sum, number) in sums.iter_mut().zip(self.row(row)) {
                    *sum += share * u32::from(*number);
                }
            }
            for (first, shares) in &columns {
                let parts = sums[*first..].iter().zip(shares);
                let sum: u32 = parts.map(|(sum, share)| (sum / ONE) * share).sum();
                // Shares are one together, so that this is no more than the largest number.
                let [number, ..] = ((sum + HALF) / ONE).to_le_bytes();
                scaled.push(number);
            }
        }
        scaled
    }
}

/// Shares are counted in parts of this.
const ONE: u32 = 1 << 16;

/// How a row of `to` numbers is made from one of `from`: for each of them, the first that it is made from,
/// and the shares of that and of those behind it. A share is the smaller the farther away a number lies
/// (a triangle), and each number has one in at least one other, so that thin lines don't vanish.
fn shares(from: usize, to: usize) -> Vec<(usize, Vec<u32>)> {
    // Distances are counted so finely that all of them are whole: two rows have the same length of
    // `2 * from * to`, and the middle of a number lies in the middle of its part of that.
    let reach = 2 * from.max(to);
    let share = |number: usize| {
        let middle = (2 * number + 1) * from;
        let first = middle.saturating_sub(reach) / (2 * to);
        let end = (middle + reach).div_ceil(2 * to).min(from);
        let near = (first..end)
            .map(|other| reach.saturating_sub(((2 * other + 1) * to).abs_diff(middle)) as u64);
        let all = near.clone().sum::<u64>().max(1);
        let shares = near.map(|near| u32::try_from(near * u64::from(ONE) / all).unwrap_or(ONE));
        (first, shares.collect())
    };
    (0..to).map(share).collect()
}

#[cfg(test)]
mod tests {
    use super::{ONE, Plane, shares};

    fn scaled(numbers: &[u8], width: usize, size: (usize, usize)) -> Vec<u8> {
        let plane = Plane::new(numbers, width, (width, numbers.len() / width));
        assert!(plane.is_whole());
        plane.scaled(size)
    }

    #[test]
    fn shares_are_one_together() {
        for (from, to) in [(1, 1), (3840, 540), (1080, 303), (7, 3), (3, 7), (1, 960)] {
            for (first, shares) in shares(from, to) {
                assert!(first + shares.len() <= from, "{from} to {to}");
                let all: u32 = shares.iter().sum();
                assert!((ONE - 64..=ONE).contains(&all), "{from} to {to}: {all}");
            }
        }
    }

    #[test]
    fn the_same_size_changes_nothing() {
        let numbers: Vec<u8> = (0..=255).collect();
        assert_eq!(scaled(&numbers, 16, (16, 16)), numbers);
    }

    #[test]
    fn plain_areas_stay_as_they_are_and_edges_where_they_are() {
        // Left half 40, right half 200.
        let numbers: Vec<u8> = (0..64 * 8)
            .map(|at| if at % 64 < 32 { 40 } else { 200 })
            .collect();
        for (width, height) in [(8, 2), (10, 3), (64, 20), (128, 8)] {
            let found = scaled(&numbers, 64, (width, height));
            for row in found.chunks(width) {
                assert_eq!((row[0], row[width - 1]), (40, 200), "{width}x{height}");
                assert!(row.is_sorted(), "{row:?}");
                let left = row.iter().filter(|number| **number < 120).count();
                assert_eq!(left, width / 2);
            }
        }
    }
}
