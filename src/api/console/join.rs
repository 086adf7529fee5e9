//! Joins the scripts of the pages into one, which a browser fetches and compiles at once. Part of
//! the build script (`pack.rs`).
//!
//! Each module becomes a function that returns what it exports, behind those that it imports; the
//! first one stays as it is, at the end. An import or an export begins a line of our scripts, so
//! nothing else needs to be understood. A form that is not known here ends the build.

/// The digits of numbers in a source map.
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// All scripts in one.
pub struct Joined {
    pub script: String,
    /// A source map: has browsers name the original files and lines.
    pub map: String,
}

/// Joins the scripts that `first` needs. `files`: names and texts.
pub fn join(first: &str, files: &[(String, String)]) -> Joined {
    let mut joiner = Joiner { files, begun: Vec::new(), done: Vec::new(), lines: Vec::new() };
    joiner.add(first);
    let script = joiner.lines.iter().fold(String::new(), |script, (line, _)| script + line + "\n");
    Joined { script, map: map(&joiner.done, joiner.lines.iter().map(|(_, place)| *place)) }
}

/// The number of a file in `Joiner::done`, and of a line in it.
type Place = (usize, usize);

struct Joiner<'f> {
    files: &'f [(String, String)],
    /// Modules whose imports are being added.
    begun: Vec<String>,
    done: Vec<String>,
    lines: Vec<(String, Option<Place>)>,
}

impl Joiner<'_> {
    /// Adds a module behind those that it imports, unless it is there.
    fn add(&mut self, name: &str) {
        if self.done.iter().any(|done| done == name) {
            return;
        }
        assert!(self.begun.iter().all(|begun| begun != name), "{name} needs itself");
        let file = self.files.iter().find(|(known, _)| known == name);
        let (_, text) = file.unwrap_or_else(|| panic!("{:?} import {name}", self.begun));
        self.begun.push(name.to_owned());
        let (mut lines, mut exports) = (Vec::new(), Vec::new());
        for line in text.lines() {
            lines.push(if let Some(import) = line.strip_prefix("import ") {
                self.imported(name, import).unwrap_or_else(|| panic!("{name}: {line}"))
            } else if let Some(export) = line.strip_prefix("export ") {
                let (export, line) = exported(export).unwrap_or_else(|| panic!("{name}: {line}"));
                exports.push(export);
                line
            } else {
                line.to_owned()
            });
        }
        self.begun.pop();
        let number = self.done.len();
        self.done.push(name.to_owned());
        let lines = lines.into_iter().enumerate().map(|(at, line)| (line, Some((number, at))));
        if self.begun.is_empty() {
            self.lines.extend(lines);
            return;
        }
        self.lines.push((format!("const {} = (() => {{", variable(name)), None));
        self.lines.extend(lines);
        self.lines.push((format!("return {{ {} }}; }})();", exports.join(", ")), None));
    }

    /// Adds what an import line names. Returns the line that declares the same here.
    fn imported(&mut self, name: &str, line: &str) -> Option<String> {
        let (names, from) = line.strip_suffix("\";")?.split_once('"')?;
        let from = resolved(name, from);
        self.add(&from);
        let from = variable(&from);
        if names.is_empty() {
            return Some(String::new());
        }
        let names = names.strip_suffix(" from ")?;
        Some(if let Some(all) = names.strip_prefix("* as ") {
            format!("const {all} = {from};")
        } else if names.starts_with('{') {
            format!("const {} = {from};", names.replace(" as ", ": "))
        } else {
            format!("const {names} = {from}.default;")
        })
    }
}

/// The member that an export line adds to a module, and the line without the export. What can
/// change later (`let`) is not known here: others would keep its first value.
fn exported(line: &str) -> Option<(String, String)> {
    if let Some(value) = line.strip_prefix("default ") {
        return Some(("default: $default".to_owned(), format!("const $default = {value}")));
    }
    let kinds = ["const ", "function ", "async function ", "class "];
    let rest = kinds.iter().find_map(|kind| line.strip_prefix(kind))?;
    let end = rest.find(|character: char| !character.is_alphanumeric() && character != '_')?;
    (end > 0).then(|| (rest[..end].to_owned(), line.to_owned()))
}

/// The name of the file that the module `name` calls `from`.
fn resolved(name: &str, from: &str) -> String {
    let mut folders: Vec<&str> = name.split('/').collect();
    folders.pop();
    for part in from.split('/') {
        match part {
            "." => {}
            ".." => _ = folders.pop(),
            part => folders.push(part),
        }
    }
    folders.join("/")
}

/// What has the exports of a module: no name of our scripts begins with `$`.
fn variable(name: &str) -> String {
    format!("${}", name.trim_end_matches(".js").replace('/', "_"))
}

/// A source map: for each line of the joined script the file and line it comes from.
fn map(names: &[String], places: impl Iterator<Item = Option<Place>>) -> String {
    let mut mappings = String::new();
    let (mut file, mut line) = (0, 0);
    for place in places {
        if let Some(place) = place {
            // Its first column, and how far file and line are from those before.
            mappings.push('A');
            number(place.0.cast_signed() - file, &mut mappings);
            number(place.1.cast_signed() - line, &mut mappings);
            mappings.push('A');
            (file, line) = (place.0.cast_signed(), place.1.cast_signed());
        }
        mappings.push(';');
    }
    format!(r#"{{"version":3,"sources":{names:?},"names":[],"mappings":"{mappings}"}}"#)
}

/// Appends a number as source maps have them: five bits a digit, the lowest first, the sign in the
/// very first one.
fn number(value: isize, text: &mut String) {
    let mut rest = value.unsigned_abs() << 1 | usize::from(value < 0);
    loop {
        let digit = rest & 31;
        rest >>= 5;
        text.push(char::from(DIGITS[digit | usize::from(rest > 0) << 5]));
        if rest == 0 {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(texts: &[(&str, &str)]) -> Vec<(String, String)> {
        texts.iter().map(|&(name, text)| (name.to_owned(), text.to_owned())).collect()
    }

    #[test]
    fn modules_become_functions_behind_those_they_need() {
        let joined = join(
            "main.js",
            &files(&[
                (
                    "main.js",
                    "import \"./keys.js\";\nimport * as now from \"./views/now.js\";\nnow.a();",
                ),
                ("keys.js", "// Keys.\nimport { t as text } from \"./texts.js\";\ntext();\n"),
                ("texts.js", "import en from \"./texts/en.js\";\nexport const t = () => en;\n"),
                ("texts/en.js", "export default {\n};\n"),
                (
                    "views/now.js",
                    "import { t } from \"../texts.js\";\nexport async function a() {}\n",
                ),
            ]),
        );
        let expected = "\
const $texts_en = (() => {
const $default = {
};
return { default: $default }; })();
const $texts = (() => {
const en = $texts_en.default;
const t = () => en;
return { t }; })();
const $keys = (() => {
// Keys.
const { t: text } = $texts;
text();
return {  }; })();
const $views_now = (() => {
const { t } = $texts;
async function a() {}
return { a }; })();

const now = $views_now;
now.a();
";
        assert_eq!(joined.script, expected);
        // Four digits for each line that has an origin: column, file, line and column there.
        let mappings = ";AAAA;AACA;;;ACDA;AACA;;;ACDA;AACA;AACA;;;ACFA;AACA;;ACDA;AACA;AACA;";
        assert!(joined.map.ends_with(&format!(r#""mappings":"{mappings}"}}"#)), "{}", joined.map);
    }

    #[test]
    #[should_panic(expected = "a.js: export let count = 0;")]
    fn what_changes_later_cannot_be_exported() {
        join("a.js", &files(&[("a.js", "export let count = 0;\n")]));
    }

    #[test]
    #[should_panic(expected = "a.js needs itself")]
    fn modules_that_need_each_other_are_refused() {
        let texts = [("a.js", "import \"./b.js\";\n"), ("b.js", "import \"./a.js\";\n")];
        join("a.js", &files(&texts));
    }
}
