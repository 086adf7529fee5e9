use serde::Deserialize;
use serde_json::Value;

/// Limits on the size, depth and node count of the front matter, after alias expansion.
const BYTES_MAX: usize = 64 * 1024;
const DEPTH_MAX: usize = 16;
const NODES_MAX: usize = 10_000;

/// The YAML front matter of `SKILL.md`. Numbers are kept as written: `1.10` does not become `1.1`.
#[derive(Debug, Default, Deserialize)]
pub struct FrontMatter {
    pub name: Option<String>,
    pub description: Option<String>,
    pub version: Option<String>,
    pub metadata: Option<SkillMetadata>,
}

#[derive(Debug, Default, Deserialize)]
pub struct SkillMetadata {
    pub version: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum FrontMatterError {
    #[error("expected YAML front matter with name and description between two lines of ---")]
    Missing,
    #[error("the front matter is longer than {BYTES_MAX} bytes")]
    TooLong,
    #[error("the front matter is not valid YAML: {0}")]
    Yaml(String),
}

pub fn parse(markdown: &str) -> Result<FrontMatter, FrontMatterError> {
    let markdown = markdown.replace("\r\n", "\n").replace('\r', "\n");
    let mut rest = markdown.lines();
    // Blank lines replace what precedes the YAML, so that errors have the file's line numbers.
    let mut lines = Vec::new();
    let mut fences = 0;
    let mut bytes = 0;
    while fences < 2 {
        let line = rest.next().ok_or(FrontMatterError::Missing)?;
        bytes += line.len() + 1;
        if line.trim_end() == "---" {
            fences += 1;
            lines.push("");
        } else if fences == 0 && !line.trim().is_empty() {
            return Err(FrontMatterError::Missing);
        } else {
            lines.push(line);
        }
        if bytes > BYTES_MAX {
            return Err(FrontMatterError::TooLong);
        }
    }
    from_yaml(&lines.join("\n"))
        .or_else(|error| from_yaml(&quote_plain_values(&lines)).map_err(|_| error))
}

fn from_yaml(yaml: &str) -> Result<FrontMatter, FrontMatterError> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_total_scalar_bytes: BYTES_MAX,
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            max_depth: DEPTH_MAX,
            flow_nesting_limit: DEPTH_MAX,
        },
        with_snippet: false,
    };
    serde_saphyr::from_str_with_options(yaml, options)
        .map_err(|error| FrontMatterError::Yaml(error.to_string()))
}

/// Quotes the top-level values that are unquoted. Lines such as `description: Use when: asked` and
/// `argument-hint: [file] [mode]` are invalid YAML, but agents and Nacos accept them.
fn quote_plain_values(lines: &[&str]) -> String {
    let quote_line = |line: &&str| match line.split_once(": ") {
        Some((key, value))
            if !key.starts_with([' ', '\t', '#', '-'])
                && !value.trim().is_empty()
                && !value.trim().starts_with(['"', '\'', '|', '>', '{', '#']) =>
        {
            format!("{key}: {}", Value::from(value.trim()))
        }
        _ => (*line).to_owned(),
    };
    lines.iter().map(quote_line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests are unoptimized, so their stack frames are the largest of any build.
    #[test]
    fn depth_limit_applies_within_half_of_a_default_stack() {
        let parse_nested = |depth: usize| {
            let lines: Vec<_> = (0..depth).map(|level| " ".repeat(level) + "a:").collect();
            parse(&format!("---\n{} 1\n---\n", lines.join("\n")))
        };
        let test = move || {
            assert!(parse_nested(DEPTH_MAX).is_ok());
            assert!(matches!(parse_nested(200), Err(FrontMatterError::Yaml(_))));
        };

        std::thread::Builder::new().stack_size(1 << 20).spawn(test).unwrap().join().unwrap();
    }
}
