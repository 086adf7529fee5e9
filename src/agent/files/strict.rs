//! Makes MiniJinja's output suitable for config files. By default, MiniJinja prints Python's `True`
//! and `None`, and an undefined value in a list or in some filters as `null` or as nothing.

use minijinja::value::{Kwargs, Object, ObjectRepr, Rest, ValueKind, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, Value, escape_formatter, filters};
use std::fmt;
use std::sync::Arc;

/// The built-in filters that convert their input to text.
const TEXT_FILTERS: &str = "capitalize e escape format indent join lower pprint replace safe \
                            string title trim upper urlencode";

/// Built-in non-text filters that ignore an undefined value, or do not name it in their error.
const DATA_FILTERS: &str =
    "abs chain dictsort lines max min round sort split sum tojson unique zip";

/// Maximum nesting depth of a value, which may be cyclic. JSON configs have at most 128 levels.
const DEPTH_MAX: usize = 160;

pub fn install_strict_output(environment: &mut Environment<'static>) {
    let builtins = Arc::new(environment.clone());
    environment.set_formatter(|output, state, value| {
        let value = to_printable(state, value, true, 0)?;
        escape_formatter(output, state, &value)
    });
    for (names, is_text) in [(TEXT_FILTERS, true), (DATA_FILTERS, false)] {
        for name in names.split(' ') {
            let builtins = builtins.clone();
            environment.add_filter(name, move |state: &mut State, values: Rest<ValueOrKwargs>| {
                let mut values = values.into_values();
                check_filter_attribute(state, name, &values)?;
                for (index, value) in values.iter_mut().enumerate() {
                    // Keep nulls for `urlencode`, which omits null fields.
                    let converted = to_printable(state, value, name != "urlencode", 0)?;
                    // Only `format` and `replace` need text arguments; `indent` needs a bool.
                    let is_input = index == 0 || matches!(name, "format" | "replace");
                    if is_text && is_input && !value.is_kwargs() {
                        *value = converted;
                    }
                }
                builtins.empty_state().apply_filter(name, &values)
            });
        }
    }
}

/// Fails if an item lacks the attribute that `filter` selects. The `sort` filter is exempt.
fn check_filter_attribute(state: &mut State, filter: &str, values: &[Value]) -> Result<(), Error> {
    let [items, .., options] = values else { return Ok(()) };
    let attribute = options.get_attr("attribute").unwrap_or_default();
    if filter != "sort" && options.is_kwargs() && !attribute.is_undefined() {
        let options = Kwargs::from_iter([("attribute", attribute)]);
        let selected = state.apply_filter("map", &[items.clone(), options.into()])?;
        to_printable(state, &selected, false, 0)?;
    }
    Ok(())
}

/// Copies a value, replacing booleans (and nulls, if `nulls` is set) with their JSON spelling.
/// Fails if any part of the value is undefined.
fn to_printable(state: &State, value: &Value, nulls: bool, depth: usize) -> Result<Value, Error> {
    let nested = |value: &Value| to_printable(state, value, nulls, depth + 1);
    let literal = |text| Ok(Value::from_object(UnquotedText(text)));
    match value.kind() {
        _ if depth > DEPTH_MAX => Err(ErrorKind::InvalidOperation.into()),
        // Use the `string` filter, because its error names the undefined expression.
        ValueKind::Undefined => filters::string(state, value),
        ValueKind::Bool => literal(if value.is_true() { "true" } else { "false" }),
        ValueKind::None if nulls => literal("null"),
        ValueKind::Seq | ValueKind::Iterable => value.try_iter()?.map(|it| nested(&it)).collect(),
        ValueKind::Map => {
            let member = |key: Value| Ok((key.clone(), nested(&value.get_item(&key)?)?));
            let members: Result<Vec<_>, Error> = value.try_iter()?.map(member).collect();
            members.map(Value::from_pairs)
        }
        _ => Ok(value.clone()),
    }
}

/// Text that is written without quotes, even inside a list or a map.
#[derive(Debug)]
struct UnquotedText(&'static str);

impl Object for UnquotedText {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}
