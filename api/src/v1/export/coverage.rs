//! Checks the files of the export against those that the key table declares.
use model::engine::key::{Export, TABLE};

#[test]
fn the_readme_describes_every_file() {
    let declared = TABLE.iter().filter_map(|row| match row.export {
        Export::File(path) => Some(path),
        _ => None,
    });
    let lists = super::contents::LISTS.iter().map(|(path, _)| *path);
    for path in declared.chain(lists).chain([super::history::PATH]) {
        assert!(
            include_str!("README.txt").contains(&format!("\n{path} ")),
            "{path}"
        );
    }
}
