//! The value of a key, independent of its format.

use crate::name;
use crate::scalar::{Kind, Scalar, is_json_number};

#[derive(Debug, Clone)]
pub enum Value {
    Scalar(Scalar),
    List(Vec<Value>),
    /// Occurs only inside a list. The members of other maps are keys.
    Map(Vec<(String, Value)>),
}

/// One of the properties that Spring makes of a value.
pub struct Leaf<'a> {
    pub name: String,
    pub text: &'a str,
    pub kind: Kind,
}

impl Value {
    pub fn kind(&self) -> Kind {
        self.as_scalar().map_or(Kind::List, |scalar| scalar.kind)
    }

    pub fn as_scalar(&self) -> Option<&Scalar> {
        if let Self::Scalar(scalar) = self { Some(scalar) } else { None }
    }

    /// The items of a list. Spring also binds an empty value as a list.
    pub fn as_list(&self) -> Option<&[Value]> {
        match self {
            Self::List(items) => Some(items),
            Self::Scalar(scalar) if scalar.resolved().is_empty() => Some(&[]),
            _ => None,
        }
    }

    /// The members of a map; none for another value.
    pub fn members(&self) -> &[(String, Value)] {
        if let Self::Map(members) = self { members } else { &[] }
    }

    pub fn has_children(&self) -> bool {
        match self {
            Self::Scalar(_) => false,
            Self::List(items) => !items.is_empty(),
            Self::Map(members) => !members.is_empty(),
        }
    }

    /// The properties of this value, if its key is `path`.
    pub fn leaves(&self, path: &str) -> Vec<Leaf<'_>> {
        match self {
            Self::Scalar(it) => {
                vec![Leaf { name: path.into(), text: it.resolved(), kind: it.kind }]
            }
            Self::List(items) if items.is_empty() => {
                vec![Leaf { name: path.into(), text: "", kind: Kind::List }]
            }
            Self::List(items) => {
                let items = items.iter().enumerate();
                items.flat_map(|(index, item)| item.leaves(&format!("{path}[{index}]"))).collect()
            }
            Self::Map(members) => members
                .iter()
                .flat_map(|(name, it)| it.leaves(&name::join(&[path, name])))
                .collect(),
        }
    }

    /// Whether Spring receives the same from both. `with_types` also tells `20` from `"20"`.
    pub fn equals(&self, other: &Self, with_types: bool) -> bool {
        if let (Self::Scalar(left), Self::Scalar(right)) = (self, other) {
            return left.resolved() == right.resolved() && (!with_types || left.kind == right.kind);
        }

        let [left, right] = [self, other].map(|value| {
            let mut leaves = value.leaves("");
            leaves.sort_by_cached_key(|it| (name::canonical(&it.name), it.name.clone()));
            leaves
        });
        let is_equal = |(left, right): (&Leaf<'_>, &Leaf<'_>)| match with_types {
            true => (&left.name, left.text, left.kind) == (&right.name, right.text, right.kind),
            false => left.text == right.text && name::is_same(&left.name, &right.name),
        };
        left.len() == right.len() && left.iter().zip(&right).all(is_equal)
    }

    pub fn map_scalars(&self, map: &dyn Fn(&Scalar) -> Scalar) -> Self {
        match self {
            Self::Scalar(scalar) => Self::Scalar(map(scalar)),
            Self::List(items) => Self::List(items.iter().map(|it| it.map_scalars(map)).collect()),
            Self::Map(members) => Self::Map(
                members.iter().map(|(name, it)| (name.clone(), it.map_scalars(map))).collect(),
            ),
        }
    }

    /// The text that users see and edit.
    pub fn display(&self) -> String {
        self.as_scalar().map_or_else(|| self.to_json(), |scalar| scalar.text.clone())
    }

    pub fn to_json(&self) -> String {
        let scalar = |scalar: &Scalar| match scalar.kind {
            Kind::String => json_string(&scalar.text),
            Kind::Null => "null".to_owned(),
            _ if is_json_number(&scalar.text) => scalar.text.clone(),
            _ => scalar.resolved().to_owned(),
        };
        self.to_flow(json_string, scalar)
    }

    /// Writes the value on one line, with brackets and braces.
    pub fn to_flow(&self, name: fn(&str) -> String, scalar: fn(&Scalar) -> String) -> String {
        let write = |value: &Self| value.to_flow(name, scalar);
        match self {
            Self::Scalar(it) => scalar(it),
            Self::List(items) => {
                format!("[{}]", Vec::from_iter(items.iter().map(write)).join(", "))
            }
            Self::Map(members) => {
                let members =
                    members.iter().map(|(key, it)| format!("{}: {}", name(key), write(it)));
                format!("{{{}}}", Vec::from_iter(members).join(", "))
            }
        }
    }
}

pub fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
