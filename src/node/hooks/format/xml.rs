//! Checks that XML is well-formed. `quick_xml` splits it into events and matches the end tags, but
//! leaves the other rules to its caller.

use super::Problem;
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::attributes::AttrError;
use quick_xml::events::{BytesDecl, BytesStart, Event};
use std::error::Error;

/// Checks that `content` is well-formed XML. A DTD is neither checked nor loaded, so a document
/// with a `DOCTYPE` may refer to any entity.
pub fn check(content: &str) -> Result<(), Problem> {
    let mut document = Document { content, open: Vec::new(), has_root: false, has_doctype: false };
    if let Some(at) = content.find(|char| char < ' ' && !matches!(char, '\t' | '\n' | '\r')) {
        return document.fail(at, "a control character is not allowed");
    }

    let mut reader = Reader::from_str(content);
    reader.config_mut().check_comments = true;
    // `check_reference` reports it, with the remedy.
    reader.config_mut().allow_dangling_amp = true;

    let byte = |position: u64| usize::try_from(position).unwrap_or_default();
    loop {
        let at = byte(reader.buffer_position());
        match reader.read_event() {
            Ok(Event::Eof) => return document.finish(),
            Ok(event) => document.check_event(at, &event)?,
            Err(error) => {
                // The error itself names only the kind of problem.
                let reason = error.source().unwrap_or(&error).to_string();
                return document.fail(byte(reader.error_position()), reason);
            }
        }
    }
}

struct Document<'a> {
    content: &'a str,
    /// The start offsets of the unclosed elements.
    open: Vec<usize>,
    has_root: bool,
    has_doctype: bool,
}

impl Document<'_> {
    fn fail(&self, at: usize, reason: impl Into<String>) -> Result<(), Problem> {
        Err(Problem::at_offset(self.content, at, reason))
    }

    fn check_event(&mut self, at: usize, event: &Event<'_>) -> Result<(), Problem> {
        let is_outside = self.open.is_empty();
        match event {
            Event::Start(element) | Event::Empty(element) => {
                self.check_element(at, element)?;
                self.has_root = true;
                self.open.extend(matches!(event, Event::Start(_)).then_some(at));
            }
            Event::End(_) => _ = self.open.pop(),
            Event::Text(text) if is_outside && !text.trim_ascii().is_empty() => {
                let blanks = text.len() - text.trim_ascii_start().len();
                self.fail(at + blanks, "text outside the root element")?;
            }
            Event::CData(_) | Event::GeneralRef(_) if is_outside => {
                self.fail(at, "text outside the root element")?;
            }
            Event::Text(text) if let Some(offset) = text.find("]]>") => {
                self.fail(at + offset, "`]]>` outside a CDATA section")?;
            }
            Event::Text(text) if let Some(offset) = text.find('&') => {
                self.check_reference(at + offset)?;
            }
            Event::GeneralRef(_) => self.check_reference(at)?,
            Event::Decl(declaration) => self.check_declaration(at, declaration)?,
            Event::PI(instruction) if !is_name(instruction.target()) => {
                self.fail(at, "invalid name of a processing instruction")?;
            }
            Event::DocType(_) if self.has_root => {
                self.fail(at, "the DOCTYPE must precede the root element")?;
            }
            Event::DocType(_) => self.has_doctype = true,
            _ => {}
        }
        Ok(())
    }

    fn finish(&self) -> Result<(), Problem> {
        match self.open.last() {
            Some(at) => self.fail(*at, "this element is not closed"),
            None if !self.has_root => self.fail(0, "no root element"),
            None => Ok(()),
        }
    }

    fn check_declaration(&self, at: usize, declaration: &BytesDecl<'_>) -> Result<(), Problem> {
        if at > 0 {
            return self.fail(at, "nothing may precede the XML declaration");
        }
        self.check_attributes("<?".len(), &BytesStart::from_content(&**declaration, "xml".len()))?;

        match declaration.version() {
            Ok(_) => Ok(()),
            Err(_) => self.fail(at, "the XML declaration must begin with `version`"),
        }
    }

    fn check_element(&self, at: usize, element: &BytesStart<'_>) -> Result<(), Problem> {
        let name = element.name().0;
        if self.open.is_empty() && self.has_root {
            return self.fail(at, format!("<{name}> is a second root element"));
        }
        if !is_name(name) {
            return self.fail(at, "invalid element name; in text, write `<` as `&lt;`");
        }
        self.check_attributes(at + "<".len(), element)
    }

    /// `at` is the offset of the element's name.
    fn check_attributes(&self, at: usize, element: &BytesStart<'_>) -> Result<(), Problem> {
        let offset_of = |part: &str| at + element.substr_range(part).map_or(0, |it| it.start);
        for attribute in element.attributes() {
            match attribute {
                Ok(it) => {
                    self.check_attribute_name(offset_of(it.key.0), it.key.0)?;
                    self.check_attribute_value(offset_of(&it.value), &it.value)?;
                }
                Err(error) => {
                    let (offset, reason) = describe_attribute_error(&error);
                    return self.fail(at + offset, reason);
                }
            }
        }
        Ok(())
    }

    fn check_attribute_name(&self, at: usize, name: &str) -> Result<(), Problem> {
        if !is_name(name) {
            return self.fail(at, "invalid attribute name");
        }
        if self.content.get(..at).is_some_and(|before| before.ends_with(['"', '\''])) {
            return self.fail(at, "missing space between attributes");
        }
        Ok(())
    }

    fn check_attribute_value(&self, at: usize, value: &str) -> Result<(), Problem> {
        if let Some(offset) = value.find('<') {
            return self.fail(at + offset, "in an attribute value, write `<` as `&lt;`");
        }
        value.match_indices('&').try_for_each(|(offset, _)| self.check_reference(at + offset))
    }

    /// Checks the text that begins with the `&` at `at`.
    fn check_reference(&self, at: usize) -> Result<(), Problem> {
        let rest = self.content.get(at + 1..).unwrap_or_default();
        let name = rest.split_once(';').map_or("", |(name, _)| name);

        let is_entity = is_name(name);
        if !is_entity && !name.starts_with('#') {
            return self.fail(at, "`&` begins no reference; write it as `&amp;`");
        }
        if (is_entity && self.has_doctype) || unescape(&format!("&{name};")).is_ok() {
            return Ok(());
        }
        self.fail(at, format!("undefined reference `&{name:.32};`"))
    }
}

/// Of the characters outside of ASCII, it rejects only spaces.
fn is_name(text: &str) -> bool {
    let is_start = |char: char| match char.is_ascii() {
        true => char.is_ascii_alphabetic() || matches!(char, '_' | ':'),
        false => !char.is_whitespace(),
    };
    let is_part = |char: char| is_start(char) || matches!(char, '0'..='9' | '-' | '.');
    text.starts_with(is_start) && text.chars().all(is_part)
}

fn describe_attribute_error(error: &AttrError) -> (usize, &'static str) {
    match *error {
        AttrError::ExpectedName(offset) => (offset, "missing attribute name"),
        AttrError::ExpectedEq(offset) => (offset, "expected `=` after the attribute name"),
        AttrError::ExpectedValue(offset) => (offset, "missing attribute value"),
        AttrError::UnquotedValue(offset) => (offset, "attribute value must be quoted"),
        AttrError::ExpectedQuote(offset, _) => (offset, "missing closing quote"),
        AttrError::Duplicated(offset, _) => (offset, "duplicate attribute"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn well_formed_documents_pass() {
        for content in [
            "<db url='jdbc:mysql://h/db?a=1&amp;b=2' note=\"'>'&#233;&#xE9;\"/>",
            "<?xml\tversion='1.0' encoding='GBK'?>\r\n<?style a?><!-- a - b --><a/>\r\n",
            "<dubbo:服务 _a.b-1 = ''>&quot;]]<![CDATA[a & b < c]]></dubbo:服务>",
            "<!DOCTYPE a [<!ENTITY own 'x'>]><a b='&own;'>&own;</a>",
            "<!DOCTYPE a SYSTEM 'entities.dtd'><a>&nbsp;</a>",
        ] {
            assert_eq!(check(content), Ok(()), "{content}");
        }
    }

    #[test]
    fn each_mistake_is_reported_at_its_column() {
        for (content, column, reason) in [
            ("<db url='h?a=1&b=2'/>", 15, "`&amp;`"),
            ("<db url='h?a&b' c=';'/>", 13, "`&amp;`"),
            ("<a>x&y</a>", 5, "`&amp;`"),
            ("<a>x&y&lt;</a>", 5, "`&amp;`"),
            ("<a>b & c; d</a>", 6, "`&amp;`"),
            ("<a b='&nbsp;'/>", 7, "undefined reference `&nbsp;`"),
            ("<a>&nbsp;</a>", 4, "undefined reference `&nbsp;`"),
            ("<!DOCTYPE a><a>&#x;</a>", 16, "undefined reference"),
            ("<if test='a < 1'/>", 13, "`&lt;`"),
            ("<a>1 < 2 > 0</a>", 6, "`&lt;`"),
            ("<a b='1'c='2'/>", 9, "missing space"),
            ("<a b='1' ,c='2'/>", 10, "invalid attribute name"),
            ("<a>]]></a>", 4, "CDATA"),
            ("<a>\u{1b}</a>", 4, "control character"),
            ("<a/>&lt;", 5, "outside"),
            ("<![CDATA[x]]><a/>", 1, "outside"),
            ("<a><!-- b -- c --></a>", 11, "`--`"),
            (" <?xml version='1.0'?><a/>", 2, "precede the XML declaration"),
            ("<?xml version='1.0' encoding=“UTF-8”?><a/>", 30, "quoted"),
            ("<?xml encoding='UTF-8'?><a/>", 1, "`version`"),
            ("<? xml version='1.0'?><a/>", 1, "processing instruction"),
            ("<a/><!DOCTYPE a>", 5, "DOCTYPE"),
        ] {
            let problem = check(content).expect_err(content);
            assert!(problem.reason.contains(reason), "{content}: {problem}");
            assert_eq!(problem.column, column, "{content}: {problem}");
        }
    }
}
