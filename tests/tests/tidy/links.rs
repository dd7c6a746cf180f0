//! Checks Markdown files: relative links lead to existing files and headings, and the manual's two indexes are
//! complete. The pages that code names exist too.
use std::path::{Component, Path, PathBuf};

use crate::assert_none;
use crate::source::{self, File};

/// Returns the lines outside fenced code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    text.lines().filter(move |line| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// Returns the targets of all relative links, including their `#anchor`.
fn links(text: &str) -> impl Iterator<Item = &str> {
    prose(text)
        .flat_map(|line| line.split("](").skip(1))
        .filter_map(|after| after.split_once(')')?.0.split(' ').next())
        .filter(|link| !link.contains(':') && !link.starts_with('/'))
}

/// Returns the anchors that GitHub and mdBook derive from the headings.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    prose(text)
        .filter(|line| line.starts_with('#'))
        .map(|line| {
            let heading = line.trim_start_matches('#').trim().to_lowercase();
            let is_kept =
                |character: char| character.is_alphanumeric() || " -_".contains(character);
            heading.replace(|it| !is_kept(it), "").replace(' ', "-")
        })
}

/// Returns the path from the root that `link` in the file at `path` refers to, or `None` if it is
/// outside the tree.
fn resolve(path: &str, link: &str) -> Option<String> {
    let file = link.split('#').next().unwrap_or_default();
    if file.is_empty() {
        return Some(path.to_owned());
    }
    let mut resolved: PathBuf = Path::new(path).parent()?.to_owned();
    for part in Path::new(file).components() {
        match part {
            Component::Normal(name) => resolved.push(name),
            Component::ParentDir if !resolved.pop() => return None,
            Component::CurDir | Component::ParentDir => {}
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    resolved.to_str().map(str::to_owned)
}

/// Finds links to missing files or headings. `read` takes a path from the root and returns `None` if it is missing.
fn broken_links(path: &str, text: &str, read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let works = |link: &str| {
        let Some(target) = resolve(path, link).and_then(|target| read(&target)) else {
            return false;
        };
        let anchor = link.split_once('#');
        anchor.is_none_or(|(_, anchor)| anchors(&target).any(|it| it == anchor))
    };
    links(text)
        .filter(|link| !works(link))
        .map(|link| format!("{path}: the link to {link} is broken"))
        .collect()
}

/// Finds paths such as `docs/guides/backup.md#restore` in code that are not the end of any of the `pages`.
fn missing_pages(path: &str, text: &str, pages: &[&File]) -> Vec<String> {
    let exists = |mention: &str| {
        let (file, anchor) = mention.split_once('#').unwrap_or((mention, ""));
        let file = file.trim_start_matches(['.', '/']);
        let mut named = pages.iter().filter(|it| it.path.ends_with(file));
        named.any(|page| anchor.is_empty() || anchors(&page.text).any(|it| it == anchor))
    };
    text.split(|it: char| !it.is_ascii_alphanumeric() && !"_-./#".contains(it))
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| word.contains('/') && format!("{word}#").contains(".md#"))
        .filter(|mention| !exists(mention))
        .map(|mention| format!("{path}: there is no {mention}"))
        .collect()
}

/// Finds `pages` that the file at `index`, whose content is `text`, does not link to.
fn unlisted(index: &str, text: &str, pages: &[&str]) -> Vec<String> {
    let listed: Vec<String> = links(text).filter_map(|it| resolve(index, it)).collect();
    pages
        .iter()
        .filter(|page| **page != index && !listed.iter().any(|it| it == *page))
        .map(|page| format!("{index}: add a link to {page}"))
        .collect()
}

mod rules_can_fail {
    use super::*;

    #[test]
    fn a_broken_link() {
        let read = |path: &str| {
            let exists = ["api/DESIGN.md", "api/NOTES.md", "README.md"].contains(&path);
            exists.then(|| "# The `x`, again\n```sh\n# comment\n```\n".to_owned())
        };
        let text = "[a](DESIGN.md#the-x-again) [b](../README.md) [c](https://x.y/z) [d](#the-x-again)\n\
                    ```\n[code](nowhere)\n```\n[f](gone.md), [g](../../out.md) [h](DESIGN.md#comment) [i](#y)";
        let expected = ["gone.md", "../../out.md", "DESIGN.md#comment", "#y"]
            .map(|link| format!("api/NOTES.md: the link to {link} is broken"));
        assert_eq!(broken_links("api/NOTES.md", text, read), expected);
    }

    #[test]
    fn a_missing_page_in_code() {
        let page = File {
            path: "docs/a/b.md".to_owned(),
            text: "# Restore\n".to_owned(),
        };
        let text = "// See docs/a/b.md. (../a/b.md#restore), `a/b.md#gone` and docs/c.md.";
        let expected = ["a/b.md#gone", "docs/c.md"].map(|it| format!("x.rs: there is no {it}"));
        assert_eq!(missing_pages("x.rs", text, &[&page]), expected);
    }

    #[test]
    fn an_unlisted_page() {
        let pages = ["docs/SUMMARY.md", "docs/a/b.md", "docs/c.md"];
        let violations = unlisted("docs/SUMMARY.md", "- [B](a/b.md)", &pages);
        assert_eq!(violations, ["docs/SUMMARY.md: add a link to docs/c.md"]);
    }
}

#[test]
fn links_lead_somewhere() {
    let root = source::root();
    let files = source::files();
    let read = |path: &str| match files.iter().find(|file| file.path == path) {
        Some(file) => Some(file.text.clone()),
        // A directory or a binary file has no headings.
        None => root.join(path).exists().then(String::new),
    };
    let pages = files.iter().filter(|file| file.has_extension("md"));
    let violations: Vec<String> = pages
        .flat_map(|file| broken_links(&file.path, &file.text, read))
        .collect();
    assert_none("links", &violations);
}

#[test]
fn pages_that_code_names_exist() {
    let files = source::files();
    let (pages, code): (Vec<&File>, Vec<&File>) =
        files.iter().partition(|file| file.has_extension("md"));
    let violations: Vec<String> = code
        .iter()
        .filter(|file| !file.path.starts_with("tests/tests/tidy/"))
        .flat_map(|file| missing_pages(&file.path, &file.text, &pages))
        .collect();
    assert_none("pages in code", &violations);
}

#[test]
fn the_indexes_are_complete() {
    let files = source::files();
    for (index, folder) in [
        ("docs/SUMMARY.md", "docs/"),
        ("docs/decisions/README.md", "/decisions/"),
    ] {
        let pages: Vec<&str> = files
            .iter()
            .filter(|file| file.has_extension("md") && file.path.contains(folder))
            .map(|file| file.path.as_str())
            .collect();
        assert!(pages.len() > 10, "no pages were found for {index}");
        assert_none("index", &unlisted(index, &source::file(index), &pages));
    }
}
