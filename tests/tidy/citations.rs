//! Checks that cited pages, sections and headings, and link targets, exist.
//!
//! A citation is the name of a page, followed by section numbers (`naming.md` 6.2, 8 and 9 to 11)
//! or a heading (`architecture.md`, "Time in wheels"). In docs/wire, "section 4" refers to the page
//! that contains it.

use super::{assert_no_violations, repo_root};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

/// The directory of the pages that are cited by file name alone.
const DOCS_DIR: &str = "docs";

/// Pages whose sections have numbers and cite each other.
const WIRE_DIR: &str = "docs/wire";

const SKILL_FILE: &str = "SKILL.md";

/// Extensions of text files; scripts have none.
const TEXT_EXTENSIONS: [&str; 11] =
    ["", "conf", "go", "java", "js", "md", "proto", "py", "rs", "service", "toml"];

#[derive(Default)]
struct Page {
    section_numbers: BTreeSet<String>,
    headings: BTreeSet<String>,
    anchors: BTreeSet<String>,
}

impl Page {
    fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let mut is_code = false;
        for line in text.lines() {
            is_code ^= line.starts_with("```");
            let heading = line.trim_start_matches('#');
            if is_code || heading.len() == line.len() || !heading.starts_with(' ') {
                continue;
            }
            let heading = heading.trim().replace('`', "");
            page.section_numbers
                .extend(split_leading_number(&heading).map(|(number, _)| number.to_owned()));
            page.anchors.insert(github_anchor(&heading));
            page.headings.insert(heading);
        }
        page
    }
}

fn github_anchor(heading: &str) -> String {
    let is_allowed = |c: &char| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_');
    heading
        .to_lowercase()
        .chars()
        .filter(is_allowed)
        .map(|c| if c == ' ' { '-' } else { c })
        .collect()
}

fn split_leading_number(text: &str) -> Option<(&str, &str)> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let end = text.find(|c| !is_number(c)).unwrap_or(text.len());
    let number = text[..end].trim_end_matches('.');
    let rest = &text[number.len()..];
    let is_complete = !number.is_empty() && !rest.starts_with(|c: char| c.is_alphanumeric());
    is_complete.then_some((number, rest))
}

/// The leading section numbers of a text, such as ` 4, 6.2 and 8 to 10`.
fn section_numbers(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut next = text.strip_prefix(' ').and_then(split_leading_number);
    while let Some((current, rest)) = next {
        found.push(current);
        let more =
            [", ", " and ", " to "].iter().find_map(|separator| rest.strip_prefix(separator));
        next = more.and_then(split_leading_number);
    }
    found
}

/// Joins lines and strips comment markers, because a citation may wrap anywhere.
fn join_lines(path: &Path, text: &str) -> String {
    let is_page = path.extension().is_some_and(|extension| extension == "md");
    let marks: &[&str] = if is_page { &[] } else { &["//!", "///", "//", "#", "*"] };
    let mut out = String::with_capacity(text.len());
    for line in text.lines() {
        let line = line.trim();
        let line = marks.iter().find_map(|mark| line.strip_prefix(mark)).unwrap_or(line).trim();
        out.push_str(line);
        out.push(if line.is_empty() { '\n' } else { ' ' });
    }
    out
}

/// Each page name in a text, with the text that follows it.
fn citations(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.match_indices(".md").filter_map(|(at, ending)| {
        let (before, rest) = (&text[..at], &text[at + ending.len()..]);
        let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/');
        let start = before.trim_end_matches(is_name).len();
        let continues = rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        let is_address = before[start..].starts_with("//");
        // Markdown link targets are checked by another test.
        let is_target = before[..start].ends_with("](");
        let name = &text[start..at + ending.len()];
        let is_cited = start < at && !continues && !is_address && !is_target;
        is_cited.then_some((name, rest.strip_prefix('`').unwrap_or(rest)))
    })
}

fn normalize_path(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = out.pop(),
            Component::CurDir => {}
            part => out.push(part),
        }
    }
    out
}

struct TextFiles(BTreeMap<PathBuf, String>);

impl TextFiles {
    fn read() -> Self {
        let mut texts = BTreeMap::new();
        let mut dirs = vec![repo_root()];
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(&dir).expect("a readable folder").flatten() {
                let (path, name) = (entry.path(), entry.file_name());
                let name = name.to_string_lossy();
                if path.is_dir() {
                    let is_ours = !name.starts_with('.') && name != "target";
                    dirs.extend((is_ours && name != "node_modules").then_some(path));
                    continue;
                }
                let extension =
                    path.extension().map_or("".into(), |extension| extension.to_string_lossy());
                if TEXT_EXTENSIONS.contains(&&*extension)
                    && let Ok(text) = fs::read_to_string(&path)
                {
                    let path = path.strip_prefix(repo_root()).expect("below the root").to_owned();
                    texts.insert(path, text);
                }
            }
        }
        Self(texts)
    }

    fn pages(&self) -> BTreeMap<&Path, Page> {
        let pages = self.0.iter().filter(|(path, _)| path.extension().is_some_and(|e| e == "md"));
        pages.map(|(path, text)| (path.as_path(), Page::parse(text))).collect()
    }
}

/// Resolves a page name cited in a file: next to the file, from the root, or in `docs`. Only the
/// pages of docs/wire have numbered sections, so a citation with a number prefers them.
fn find_page<'p>(
    pages: &'p BTreeMap<&Path, Page>,
    citing: &Path,
    name: &str,
    rest: &str,
) -> Option<&'p Page> {
    let sibling = normalize_path(&citing.parent().unwrap_or(Path::new("")).join(name));
    let at = |path: &Path| pages.get(path);
    let is_document = |path: &&&Path| path.starts_with(DOCS_DIR) && path.ends_with(name);
    let in_docs = || pages.keys().find(is_document).and_then(|path| pages.get(path));
    let numbered =
        at(&Path::new(WIRE_DIR).join(name)).filter(|_| !section_numbers(rest).is_empty());
    numbered.or_else(|| at(&sibling)).or_else(|| at(Path::new(name))).or_else(in_docs)
}

/// Returns the cited sections and heading that `page` lacks. `rest` is the text after its name.
fn missing_cited_sections(page: &Page, rest: &str) -> Vec<String> {
    let sections =
        section_numbers(rest).into_iter().filter(|number| !page.section_numbers.contains(*number));
    let heading = rest.strip_prefix(", \"").and_then(|rest| rest.split_once('"'));
    let heading = heading.filter(|(heading, _)| !page.headings.contains(*heading));
    let heading = heading.map(|(heading, _)| format!("\"{heading}\""));
    sections.map(str::to_owned).chain(heading).collect()
}

#[test]
fn cited_pages_and_sections_exist() {
    let texts = TextFiles::read();
    let pages = texts.pages();
    let (mut violations, mut count) = (Vec::new(), 0);
    for (path, text) in &texts.0 {
        let text = join_lines(path, text);
        let own = pages.get(path.as_path()).filter(|_| path.starts_with(WIRE_DIR));
        let here = ["section", "sections"].into_iter().flat_map(|word| {
            text.split(word).skip(1).filter_map(move |rest| Some((own?, word, rest)))
        });
        let mut all: Vec<(&Page, &str, &str)> = here.collect();
        for (name, rest) in citations(&text) {
            match find_page(&pages, path, name, rest) {
                Some(page) => all.push((page, name, rest)),
                // These name files inside skills and agent specs, not documentation pages.
                None if name.ends_with(SKILL_FILE) || path.starts_with("tests/ai") => {}
                None => violations.push(format!("{}: there is no {name}", path.display())),
            }
        }
        for (page, name, rest) in all {
            count += section_numbers(rest).len();
            let missing = missing_cited_sections(page, rest).into_iter();
            violations.extend(missing.map(|what| format!("{}: {name} {what}", path.display())));
        }
    }
    assert!(count > 200, "expected hundreds of cited sections, found {count}");
    assert_no_violations("cited pages or sections that do not exist", &violations);
}

#[test]
fn link_targets_exist() {
    let texts = TextFiles::read();
    let pages = texts.pages();
    let mut violations = Vec::new();
    for path in pages.keys() {
        let targets = texts.0[*path].split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = match file {
                "" => path.to_path_buf(),
                file => normalize_path(&path.parent().expect("a file has a folder").join(file)),
            };
            let has_anchor = |page: &Page| anchor.is_empty() || page.anchors.contains(anchor);
            let exists = pages.get(file.as_path()).is_none_or(has_anchor);
            if !exists || !repo_root().join(&file).exists() {
                violations.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert_no_violations("broken links", &violations);
}
