//! Checks that the guides are in the indexes, and that their Chinese translations are current.

use super::{assert_no_violations, repo_root};
use sha2::{Digest, Sha256};
use std::fs;

/// The pages outside `guides` that have a translation.
const OTHER_TRANSLATED_PAGES: [&str; 5] =
    ["authentication.md", "changes.md", "differences.md", "glossary.md", "troubleshooting.md"];

/// The blocks in which a line that starts with `# ` is a comment, and may be translated.
const LANGUAGES_WITH_COMMENTS: [&str; 4] = ["sh", "shell", "properties", "yaml"];

fn read_page(path: &str) -> Option<String> {
    fs::read_to_string(repo_root().join("docs").join(path)).ok()
}

/// The guides in a directory below `docs`, as `guides/NAME`.
fn guides_in(language_dir: &str) -> Vec<String> {
    let dir = repo_root().join("docs").join(language_dir).join("guides");
    let entries = fs::read_dir(dir).expect("a directory of guides").flatten();
    entries.map(|entry| format!("guides/{}", entry.file_name().to_string_lossy())).collect()
}

/// The lines of a page's code blocks, without comments and diagrams.
fn code_lines(page: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut language = None;
    for line in page.lines() {
        if let Some(info) = line.trim_start().strip_prefix("```") {
            language = language.xor(Some(info));
            continue;
        }

        let code = match language {
            Some("mermaid") => "",
            Some(name) if LANGUAGES_WITH_COMMENTS.contains(&name) => strip_comment(line),
            Some(_) => line,
            None if line.starts_with("    ") => strip_comment(line),
            None => "",
        };
        found.extend(Some(code.trim_end()).filter(|code| !code.is_empty()));
    }
    found
}

fn strip_comment(line: &str) -> &str {
    if line.starts_with("# ") { "" } else { line.split(" # ").next().unwrap_or(line) }
}

/// The last line of a translation, which identifies the English text that it was made from.
fn source_record(english: &str) -> String {
    let digest = Sha256::digest(english);
    let prefix: String = digest[..8].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("<!-- Translated from the English page with SHA-256 {prefix} -->")
}

fn translation_problems(english: &str, chinese: &str) -> Vec<String> {
    let mut problems = Vec::new();

    let (expected, actual) = (code_lines(english), code_lines(chinese));
    let mut positions = 0..expected.len().max(actual.len());
    if let Some(at) = positions.find(|at| expected.get(*at) != actual.get(*at)) {
        let [expected, actual] = [&expected, &actual].map(|lines| *lines.get(at).unwrap_or(&""));
        problems.push(format!("a code block has `{actual}`, the English page `{expected}`"));
    }

    let record = source_record(english);
    if chinese.lines().last() != Some(&record) {
        problems.push(format!(
            "the English page has changed. Translate the change, then make this the last line:\n    \
             {record}"
        ));
    }
    problems
}

/// The site's navigation is made from the indexes.
#[test]
fn every_guide_is_in_its_index() {
    let mut violations = Vec::new();
    for dir in ["", "zh/"] {
        let index = read_page(&format!("{dir}README.md")).expect("an index");
        let unlisted = guides_in(dir).into_iter().filter(|path| !index.contains(path));
        violations.extend(unlisted.map(|path| format!("docs/{dir}{path}")));
    }
    assert_no_violations("guides without a row in the index of their language", &violations);
}

#[test]
fn translations_are_current() {
    let mut paths = [guides_in(""), guides_in("zh")].concat();
    paths.extend(OTHER_TRANSLATED_PAGES.map(str::to_owned));
    paths.sort();
    paths.dedup();

    let mut violations = Vec::new();
    for path in paths {
        let problems = match (read_page(&path), read_page(&format!("zh/{path}"))) {
            (Some(english), Some(chinese)) => translation_problems(&english, &chinese),
            (Some(english), None) => {
                vec![format!("missing. End it with this line:\n    {}", source_record(&english))]
            }
            (None, _) => vec!["there is no English page".to_owned()],
        };
        violations.extend(problems.iter().map(|problem| format!("docs/zh/{path}: {problem}")));
    }
    assert_no_violations("translations that are not current", &violations);
}

#[test]
fn only_prose_comments_and_diagrams_may_be_translated() {
    let english = "Run:\n```sh\n# Here\nnacre status  # waits\n```\n```mermaid\nA[node]\n```\n";
    let chinese = "运行：\n```sh\n# 本机\nnacre status  # 等待\n```\n```mermaid\nA[节点]\n```\n";
    let chinese = format!("{chinese}{}\n", source_record(english));
    assert!(translation_problems(english, &chinese).is_empty());

    let other_command = translation_problems(english, &chinese.replace("status", "version"));
    assert_eq!(
        other_command,
        ["a code block has `nacre version`, the English page `nacre status`"]
    );

    let other_prose = translation_problems(&english.replace("Run", "Type"), &chinese);
    assert!(matches!(&other_prose[..], [problem] if problem.contains("has changed")));
}
