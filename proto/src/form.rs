//! Maps the members of a JSON object to struct fields, using `form!` instead of a serde derive.

use crate::fault::ParseError;
use crate::scan::Scanner;

/// A struct read from a JSON object. Absent members keep their `Default`, which matches Jackson's.
pub(crate) trait FromJsonObject<'a>: Default {
    /// Reads the value of the JSON field `name` into the struct, or skips it if it is unknown.
    fn member(&mut self, name: &str, scan: &mut Scanner<'a>) -> Result<(), ParseError>;
}

/// Reads one JSON object into `F`. Returns `None` for JSON null.
pub(crate) fn read_form<'a, F: FromJsonObject<'a>>(
    scan: &mut Scanner<'a>,
) -> Result<Option<F>, ParseError> {
    if scan.consume_null()? {
        return Ok(None);
    }
    let mut form = F::default();
    scan.read_object(|scan, name| form.member(&name, scan))?;
    Ok(Some(form))
}

/// Parses a whole JSON body into `F`. Returns `None` for JSON null.
pub(crate) fn parse<'a, F: FromJsonObject<'a>>(body: &'a [u8]) -> Result<Option<F>, ParseError> {
    let mut scan = Scanner::new(body)?;
    if scan.is_at_end() {
        return Err(scan.error("the body is empty"));
    }
    read_form(&mut scan)
}

/// Implements [`FromJsonObject`] for a struct from a list of `"wireName" => field` pairs.
macro_rules! form {
    ($form:ident { $($wire:literal => $field:ident),* $(,)? }) => {
        impl<'a> $crate::form::FromJsonObject<'a> for $form<'a> {
            fn member(
                &mut self,
                name: &str,
                scan: &mut $crate::scan::Scanner<'a>,
            ) -> Result<(), $crate::fault::ParseError> {
                match name {
                    $($wire => {
                        self.$field = $crate::value::Value::read(scan)
                            .map_err(|error| error.with_field_name($wire))?;
                    })*
                    _ => scan.skip_value()?,
                }
                Ok(())
            }
        }
    };
}

pub(crate) use form;
