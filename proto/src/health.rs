//! Health check intervals, as configured by Nacos' runtime switches (`ops.md` 8).

use crate::fault::ParseError;
use crate::form::{self, FromJsonObject};
use crate::scan::Scanner;
use crate::value::Value;

/// Intervals of one type of health check: the value of `tcpHealthParams` and similar switches.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct HealthParams {
    /// Maximum milliseconds between two checks.
    pub max: i64,
    /// Minimum milliseconds between two checks.
    pub min: i64,
    /// Smoothing factor: the weight of the previous interval when the next one is computed.
    pub factor: f64,
}

impl<'a> FromJsonObject<'a> for HealthParams {
    fn member(&mut self, name: &str, scan: &mut Scanner<'a>) -> Result<(), ParseError> {
        match name {
            "max" => self.max = Value::read(scan)?,
            "min" => self.min = Value::read(scan)?,
            "factor" => self.factor = Value::read(scan)?,
            _ => scan.skip_value()?,
        }
        Ok(())
    }
}

impl HealthParams {
    /// Parses the JSON value of a Nacos health check switch. Returns `None` for JSON null.
    pub fn parse(text: &str) -> Result<Option<Self>, ParseError> {
        form::parse(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_health_check_params_from_switch_json() {
        let params = HealthParams::parse(r#"{"max":5000,"min":"500","factor":0.85}"#).unwrap();
        assert_eq!(params, Some(HealthParams { max: 5_000, min: 500, factor: 0.85 }));
        assert!(HealthParams::parse(r#"{"max":[]}"#).is_err());
    }
}
