#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    Flag,
    Integer {
        min: u64,
        max: u64,
        unit: &'static str,
    },
    /// A number from 0 to 1.
    Ratio,
    OneOf(&'static [&'static str]),
    /// Any text; the code that uses the value checks it further.
    Text(&'static str),
}

impl ValueType {
    pub fn describe(self) -> String {
        match self {
            ValueType::Flag => "true or false".to_owned(),
            ValueType::Integer { min, max, unit: "" } => format!("a whole number, {min} to {max}"),
            ValueType::Integer { min, max, unit } => format!("whole {unit}, {min} to {max}"),
            ValueType::Ratio => "a number from 0 to 1".to_owned(),
            ValueType::OneOf(words) => {
                let choices: Vec<_> = words.iter().map(|word| quote_if_empty(word)).collect();
                format!("one of {}", choices.join(", "))
            }
            ValueType::Text(what) => what.to_owned(),
        }
    }

    pub fn error_message(self) -> String {
        format!("invalid value; allowed: {}", self.describe())
    }

    pub fn accepts(self, value: &str) -> bool {
        match self {
            ValueType::Flag => parse_bool(value).is_some(),
            ValueType::Integer { min, max, .. } => {
                value.parse::<u64>().is_ok_and(|number| (min..=max).contains(&number))
            }
            ValueType::Ratio => {
                value.parse::<f32>().is_ok_and(|share| (0.0..=1.0).contains(&share))
            }
            ValueType::OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(value)),
            ValueType::Text(_) => true,
        }
    }
}

fn quote_if_empty(word: &str) -> &str {
    if word.is_empty() { "\"\"" } else { word }
}

/// Parses a boolean with the words that Spring accepts.
pub fn parse_bool(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}
