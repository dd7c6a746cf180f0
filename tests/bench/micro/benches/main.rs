//! The search for 100,000 sensitive words in a comment. If it takes more than 20 µs, the benchmark fails.
use std::sync::LazyLock;
use std::time::Duration;

use api::words::WordFilter;
use divan::{Bencher, black_box};
use micro::rest::thread_time;

/// Tests only check that it works.
const WORDS: u32 = if cfg!(debug_assertions) {
    1_000
} else {
    100_000
};

/// The most CPU time for one comment.
const COST_MAX: Duration = Duration::from_micros(20);
const ROUNDS: u32 = 20;
const SEARCHES: u32 = 1_000;

/// Half of the words are Latin, half are Chinese.
static FILTER: LazyLock<WordFilter> = LazyLock::new(|| {
    let words: Vec<String> = (0..WORDS).map(word).collect();
    let filter = WordFilter::new(words.iter().map(String::as_str));
    filter.expect("so many words are allowed")
});

/// Returns a word of at most 7 letters that differs from those of other numbers.
fn word(number: u32) -> String {
    // Odd, so no two numbers below 2³² have the same product.
    let mut rest = number.wrapping_mul(2_654_435_761);
    let (first, letters) = if number.is_multiple_of(2) {
        ('a', 26)
    } else {
        ('一', 400)
    };
    let mut word = String::new();
    while rest > 0 {
        let character = char::from_u32(u32::from(first) + rest % letters);
        word.push(character.expect("both ranges have letters only"));
        rest /= letters;
    }
    word
}

/// The longest comment has 500 characters, and a usual one 30.
#[divan::bench(args = [30, 500])]
fn latin_comment(bencher: Bencher, characters: usize) {
    find(
        bencher,
        "What a nice video, I want to go there, too! ",
        characters,
    );
}

#[divan::bench(args = [30, 500])]
fn chinese_comment(bencher: Bencher, characters: usize) {
    find(bencher, "一下子就想去那里玩了，视频真好看！", characters);
}

/// Has nothing but sensitive words. Such comments are rare, so they may take longer.
#[divan::bench]
fn comment_of_sensitive_words(bencher: Bencher) {
    let words: Vec<String> = (0..60).map(|number| word(2 * number + 2)).collect();
    let comment = words.join(" ");
    assert!(FILTER.find(&comment).is_some());
    bencher.bench(|| FILTER.masked(black_box(&comment)));
}

fn find(bencher: Bencher, text: &str, characters: usize) {
    assert!(FILTER.find(&word(7)).is_some());
    let comment: String = text.chars().cycle().take(characters).collect();
    bencher.bench(|| FILTER.masked(black_box(&comment)));
    // The tests run this once, without optimisation.
    if !cfg!(debug_assertions) {
        let cost = cost(&comment);
        println!("{characters} characters take {cost:?}, and {COST_MAX:?} are allowed");
        assert!(cost <= COST_MAX, "the search is too slow");
    }
}

/// Returns the CPU time of one search, in the quickest of some rounds: others share the machine.
fn cost(comment: &str) -> Duration {
    let rounds = (0..ROUNDS).map(|_| {
        let before = thread_time();
        for _ in 0..SEARCHES {
            black_box(FILTER.masked(black_box(comment)));
        }
        (thread_time() - before) / SEARCHES
    });
    rounds.min().unwrap_or_default()
}

fn main() {
    divan::main();
}
