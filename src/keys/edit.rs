//! Sets, copies and removes keys, and checks each result by reading it again.

use crate::config::Config;
use crate::error::Error;
use crate::flatten::{Key, is_profile_key};
use crate::part::selector;
use crate::scalar::{Kind, Scalar, Style, is_json_number};
use crate::tree::{Format, NodeId, TEXT_BYTES_MAX};
use crate::value::Value;
use crate::write::{Layout, NewKey, PartEdit, Writer, is_logger};
use crate::{name, read, secrets};

/// The value of typed text that replaces `old`. A quoted value stays a string.
pub fn typed(format: Format, text: &str, old: Option<&Scalar>) -> Scalar {
    // In YAML, `1.10` is more often a version than a number with a spare zero.
    let is_number = || {
        let is_shortest = text.parse::<f64>().is_ok_and(|number| number.to_string() == text);
        is_json_number(text) && (format == Format::Json || is_shortest)
    };
    match old {
        _ if format == Format::Properties => Scalar::string(text, Style::Plain),
        Some(old) if old.text == text => old.clone(),
        Some(old) if old.style != Style::Plain => Scalar::string(text, old.style),
        Some(old) if old.kind == Kind::Number && is_number() => Scalar::plain(text),
        _ => Scalar::inferred(text),
    }
}

/// Each edit returns the new text. Names match in any relaxed spelling, and may lead into a list,
/// as `routes[id=orders].uri` and `hosts[0]` do.
impl Config<'_> {
    /// Sets a key to a text, which stays one value whatever characters it has.
    pub fn set(&self, profile: &str, name: &str, text: &str) -> Result<String, Error> {
        let old = self.value_of(profile, name).map(|it| it.as_scalar().ok_or(Error::IsList));
        self.set_value(profile, name, &Value::Scalar(typed(self.format(), text, old.transpose()?)))
    }

    /// Sets a key to a list, or to a value with an explicit type.
    pub fn set_json(&self, profile: &str, name: &str, json: &str) -> Result<String, Error> {
        let unquoted = |scalar: &Scalar| match scalar.kind {
            Kind::String => Scalar::string(&scalar.text, Style::Plain),
            _ => scalar.clone(),
        };
        self.set_value(profile, name, &read::json::parse_value(json)?.map_scalars(&unquoted))
    }

    /// Copies a key with its type. If its profile has no document here, one is appended.
    pub fn copy(&self, source: &Config<'_>, profile: &str, name: &str) -> Result<String, Error> {
        let part = source.resolve(profile, name)?;
        let key =
            part.as_ref().map_or_else(|| source.require(profile, name), |it| Ok(it.last().key))?;
        if !profile.is_empty() && self.documents(profile).is_empty() {
            let text = self.append_profile(source, profile)?;
            return self.reread(&text)?.copy(source, profile, name);
        }
        if key.selects_profile() {
            return Ok(self.tree.text.to_owned());
        }

        if let Some(part) = part {
            return self.copy_part(source, &part);
        }

        let old = self.counterpart(key, source);
        let old_scalar = old.and_then(|old| old.value.as_scalar());
        let value = self.convert(source, &key.value, old_scalar);
        match old {
            Some(old) => self.update(old, &value),
            None => self.insert_copy(source, key, &value),
        }
    }

    pub(crate) fn insert_copy(
        &self,
        source: &Config<'_>,
        key: &Key,
        value: &Value,
    ) -> Result<String, Error> {
        self.insert(&key.profile, &NewKey { value, ..source.as_new_key(key) }, Some(source))
    }

    /// Gives a value of `source` the types that mean the same in this format.
    pub(crate) fn convert(
        &self,
        source: &Config<'_>,
        value: &Value,
        old_scalar: Option<&Scalar>,
    ) -> Value {
        match source.format() {
            Format::Properties => value.map_scalars(&|it| {
                let typed = typed(self.format(), &it.text, old_scalar);
                if typed.resolved() == it.text { typed } else { it.clone() }
            }),
            // Spring reads YAML's null as an empty text, but JSON's as no value.
            Format::Yaml if self.format() == Format::Json => {
                value.map_scalars(&|it| match it.kind {
                    Kind::Null => Scalar::string("", Style::Plain),
                    _ => it.clone(),
                })
            }
            _ => value.clone(),
        }
    }

    /// Removes every definition of a key, and the YAML sections that become empty.
    pub fn remove(&self, profile: &str, name: &str) -> Result<String, Error> {
        if let Some(part) = self.resolve(profile, name)? {
            return self.edit_part(part.existing()?, PartEdit::Remove);
        }

        let key = self.require(profile, name)?;
        let definitions = || key.definitions.iter().chain(&key.overridden);
        if key.selects_profile() {
            return Err(Error::ProfileKey);
        }
        if key.name != name {
            self.check_one_spelling(key)?;
        }
        if definitions().any(|it| it.is_aliased) {
            return Err(Error::Alias);
        }

        // Without its anchor the text would not parse, so the check below could not name the key.
        let value_node = |key: &Key| self.tree.member(key.definitions[0].member).value;
        let is_alias =
            |it: &&Key| !it.is_same(key) && self.tree.resolve(value_node(it)) == value_node(key);
        if let Some(alias) = self.keys().iter().find(is_alias) {
            return Err(Error::OtherKey(alias.name.clone()));
        }

        let mut writer = Writer::new(&self.tree, Layout::Natural);
        writer.remove(definitions().map(|it| it.member).collect());
        let text = writer.finish();

        let result = self.reread(&text)?;
        self.check_others(&result, &|it| it.is_same(key))?;
        // A merged key takes effect when the one that overrides it is removed.
        if result.same_key(key).is_some() { Err(Error::Alias) } else { Ok(text) }
    }

    fn require(&self, profile: &str, name: &str) -> Result<&Key, Error> {
        self.find(profile, name).ok_or_else(|| {
            let canonical = name::canonical(name);
            let reason = |other: &Key| match name::is_below(&other.canonical, &canonical) {
                true => Some(Error::IsSection(other.name.clone())),
                false => {
                    contains_item(other, &canonical).then(|| Error::InsideList(other.name.clone()))
                }
            };
            self.related(profile, &canonical).find_map(reason).unwrap_or(Error::NoKey)
        })
    }

    /// The keys above and below a name.
    fn related<'s>(&'s self, profile: &'s str, name: &'s str) -> impl Iterator<Item = &'s Key> {
        self.keys().iter().filter(move |key| {
            key.profile == profile
                && (name::is_below(name, &key.canonical) || name::is_below(&key.canonical, name))
        })
    }

    fn value_of(&self, profile: &str, name: &str) -> Option<&Value> {
        let whole = self.find(profile, name).map(|key| &key.value);
        whole.or_else(|| Some(self.find_part(profile, name)?.value))
    }

    fn set_value(&self, profile: &str, name: &str, value: &Value) -> Result<String, Error> {
        let old = self.find(profile, name);
        let old_masks =
            self.value_of(profile, name).map_or(0, |old| secrets::count_masks(&old.display()));
        if secrets::count_masks(&value.display()) > old_masks {
            return Err(Error::Mask);
        }
        if is_profile_key(&name::canonical(name)) {
            return Err(Error::ProfileKey);
        }

        if let Some(part) = self.resolve(profile, name)? {
            return self.set_part(&part, value);
        }

        match old {
            // A mistyped list must not become a map with the key `id=orders`.
            None if name::segments(name).any(|it| selector(it).is_some()) => Err(Error::NoKey),
            _ if matches!(value, Value::Map(_)) => Err(Error::InvalidValue),
            Some(old) => self.update(old, value),
            None if !name::is_valid(name) => Err(Error::InvalidKey),
            None => self.insert(profile, &NewKey { name, value, joined: usual_joins(name) }, None),
        }
    }

    pub(crate) fn update(&self, key: &Key, value: &Value) -> Result<String, Error> {
        self.check_one_spelling(key)?;
        if self.holds(key, value) {
            return Ok(self.tree.text.to_owned());
        }

        let new = NewKey { name: &key.name, value, joined: usual_joins(&key.name) };
        let first = &key.definitions[0];
        let write = |writer: &mut Writer<'_, '_>| {
            if first.is_aliased {
                return writer.insert(&[first.document], &new);
            }
            writer.update_key(key, value);
            Ok(())
        };

        match self.write_checked(&key.profile, &new, &write, &|it| it.is_same(key)) {
            // Keys with indexes cannot hold a list of another shape.
            Err(Error::Layout) if first.name != key.name => {
                let text = self.remove(&key.profile, &key.name)?;
                self.reread(&text)?.insert(&key.profile, &new, Some(self))
            }
            result => result,
        }
    }

    fn insert(
        &self,
        profile: &str,
        new: &NewKey<'_>,
        source: Option<&Config<'_>>,
    ) -> Result<String, Error> {
        if new.name.is_empty() && self.format() == Format::Json && self.tree.text.is_empty() {
            return self.reread("[\n]\n")?.set_value("", "", new.value);
        }
        if new.name.is_empty() || self.find("", "").is_some_and(|it| it.value.kind() == Kind::List)
        {
            return Err(Error::InsideList(String::new()));
        }
        if let Some(other) = self.keys().iter().find(|it| name::collides(&it.name, new.name)) {
            return Err(Error::Collision(other.name.clone()));
        }

        let canonical = name::canonical(new.name);
        let is_empty_section = |key: &Key| {
            key.value.kind() == Kind::Null && name::is_below(&canonical, &key.canonical)
        };

        for other in self.related(profile, &canonical) {
            let is_in_source = source.is_some_and(|it| it.find(profile, &other.name).is_some());
            if contains_item(other, &canonical) && !is_in_source {
                return Err(Error::InsideList(other.name.clone()));
            }
            let may_coexist =
                is_in_source || self.format() == Format::Properties || is_logger(new.name);
            if !may_coexist && !is_empty_section(other) {
                return Err(Error::Section(other.name.clone()));
            }
        }

        let documents = self.documents_for(profile, &canonical)?;
        let is_intended = |key: &Key| {
            let is_new = self.same_key(key).is_none();
            key.profile == profile
                && if is_new { key.canonical == canonical } else { is_empty_section(key) }
        };
        self.write_checked(profile, new, &|writer| writer.insert(&documents, new), &is_intended)
    }

    /// The documents that can take a new key.
    fn documents_for(&self, profile: &str, canonical: &str) -> Result<Vec<NodeId>, Error> {
        let mut documents = self.documents(profile);
        if documents.is_empty() {
            let is_first_key = profile.is_empty() && self.tree.documents.is_empty();
            return if is_first_key { Ok(documents) } else { Err(Error::NoProfile) };
        }

        // Later documents win, so a default must precede the profiles that have their own value.
        let specific =
            self.keys().iter().find(|it| it.canonical == canonical && !it.profile.is_empty());
        if let Some(specific) = specific.filter(|_| profile.is_empty()) {
            documents.retain(|root| *root < specific.definitions[0].document);
            if documents.is_empty() {
                return Err(Error::OtherKey(format!("{} ({})", specific.name, specific.profile)));
            }
        }
        Ok(documents)
    }

    fn append_profile(&self, source: &Config<'_>, profile: &str) -> Result<String, Error> {
        let is_selector = |key: &Key| key.profile == profile && key.selects_profile();
        let selectors = source.keys().iter().filter(|key| is_selector(key));
        let selectors = Vec::from_iter(selectors.map(|key| source.as_new_key(key)));

        let mut writer = Writer::new(&self.tree, Layout::Natural);
        writer.append_document(&Vec::from_iter(&selectors));
        let text = writer.finish();

        let result = self.reread(&text).map_err(|_| Error::NoProfile)?;
        self.check_others(&result, &is_selector)?;
        if result.documents(profile).is_empty() { Err(Error::NoProfile) } else { Ok(text) }
    }

    /// Describes a key with the sections that it has here.
    fn as_new_key<'k>(&self, key: &'k Key) -> NewKey<'k> {
        let mut new = NewKey { name: &key.name, value: &key.value, joined: usual_joins(&key.name) };
        let definition = &key.definitions[0];
        if self.format() == Format::Properties || definition.is_aliased {
            return new;
        }

        new.joined.clear();
        let mut end = name::segments(&definition.name).count();
        for id in std::iter::successors(Some(definition.member), |id| self.tree[id.map].parent) {
            let start = end.saturating_sub(name::segments(&self.tree.member(id).name).count());
            new.joined.extend(start + 1..end);
            end = start;
        }
        new
    }

    /// Returns the first layout in which the key has its new value, and nothing else has changed.
    pub(crate) fn write_checked(
        &self,
        profile: &str,
        new: &NewKey<'_>,
        write: &dyn Fn(&mut Writer<'_, '_>) -> Result<(), Error>,
        is_intended: &dyn Fn(&Key) -> bool,
    ) -> Result<String, Error> {
        // Properties repeat the name for each item of a list.
        if new.value.leaves("").len() * new.name.len() > TEXT_BYTES_MAX {
            return Err(Error::TooLarge);
        }

        let attempt = |layout| {
            let mut writer = Writer::new(&self.tree, layout);
            write(&mut writer)?;
            let text = writer.finish();

            let result = self.reread(&text)?;
            self.check_others(&result, is_intended)?;
            let is_set = result.find(profile, new.name).is_some_and(|it| self.holds(it, new.value));
            if is_set { Ok(text) } else { Err(Error::Layout) }
        };
        attempt(Layout::Natural).or_else(|error| attempt(Layout::Cautious).map_err(|_| error))
    }

    /// Which of two spellings an application receives depends on how it reads them.
    pub(crate) fn check_one_spelling(&self, key: &Key) -> Result<(), Error> {
        let spellings = self.spellings(&key.profile, &key.canonical);
        let other = spellings.iter().find(|it| it.name != key.name);
        other.map_or(Ok(()), |other| Err(Error::Ambiguous(other.name.clone())))
    }

    pub(crate) fn holds(&self, key: &Key, value: &Value) -> bool {
        key.value.equals(value, self.format() != Format::Properties)
    }

    pub(crate) fn reread<'t>(&self, text: &'t str) -> Result<Config<'t>, Error> {
        Config::parse(self.format(), text)
            .map_err(|it| if it.is_limit() { it } else { Error::Layout })
    }

    /// Fails if a key was added, changed or removed without intent.
    pub(crate) fn check_others(
        &self,
        result: &Config<'_>,
        is_intended: &dyn Fn(&Key) -> bool,
    ) -> Result<(), Error> {
        let is_kept = |key: &Key| result.same_key(key).is_some_and(|it| self.holds(it, &key.value));
        let changed = self.keys().iter().filter(|key| !is_kept(key));
        let added = result.keys().iter().filter(|key| self.same_key(key).is_none());

        let other = changed.chain(added).find(|key| !is_intended(key));
        other.map_or(Ok(()), |other| Err(Error::OtherKey(other.name.clone())))
    }
}

fn contains_item(list: &Key, canonical: &str) -> bool {
    list.value.kind() == Kind::List && name::is_below(canonical, &list.canonical)
}

/// Each segment opens a section, except inside the name of a logger.
fn usual_joins(name: &str) -> Vec<usize> {
    if is_logger(name) { (3..name::segments(name).count()).collect() } else { Vec::new() }
}
