//! Cleans a video as an upload would be: `cargo run -p media --example clean INPUT OUTPUT`.

use std::path::PathBuf;

fn main() -> Result<(), String> {
    let paths: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [input, output] = paths.as_slice() else {
        return Err("usage: clean INPUT OUTPUT".to_owned());
    };
    let cleaned = media::clean_file(input, output).map_err(|reason| reason.to_string())?;
    media::compare_samples(input, output).map_err(|reason| reason.to_string())?;
    println!("{cleaned:?}");
    Ok(())
}
