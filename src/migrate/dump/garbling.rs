//! Tells a dump that a wrong encoding has garbled from one whose rows were edited with SQL. In
//! both, contents differ from their column `md5`.

use crate::configs::Name;
use encoding_rs::{BIG5, EUC_KR, Encoding, GB18030, SHIFT_JIS, WINDOWS_1251, WINDOWS_1252};
use nacre_shards::config::md5::Md5;

/// The code pages with which shells and database clients misread UTF-8.
const ENCODINGS: [&Encoding; 6] = [GB18030, WINDOWS_1252, BIG5, SHIFT_JIS, EUC_KR, WINDOWS_1251];

/// The upper half of code page 437, that of a console of English Windows.
const CP437: &str = "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»\
                     ░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀\
                     αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}";

#[derive(Default)]
pub struct Garbling {
    /// A config that matches its checksum once the misreading is undone.
    proven: Option<Name>,
    /// A config that differs from its checksum, and shows the marks of a lossy conversion.
    damaged: Option<Name>,
    /// A content beyond ASCII matches its checksum, which shows that the encoding is right.
    has_intact_text: bool,
}

impl Garbling {
    pub fn add(&mut self, name: &Name, content: &str, checksum: Md5) {
        if Md5::digest(content) == checksum {
            self.has_intact_text |= !content.is_ascii();
            return;
        }

        let mut is_damaged =
            content.contains(char::REPLACEMENT_CHARACTER) || content.contains("???");
        let once = Vec::from_iter(originals(content).filter(|_| !content.is_ascii()));
        let twice = once.iter().filter_map(|it| str::from_utf8(it).ok()).flat_map(originals);
        for bytes in once.iter().cloned().chain(twice) {
            if str::from_utf8(&bytes).is_ok_and(|it| Md5::digest(it) == checksum) {
                self.proven.get_or_insert_with(|| name.clone());
            }
            is_damaged |= is_mostly_utf8(&bytes);
        }
        if is_damaged {
            self.damaged.get_or_insert_with(|| name.clone());
        }
    }

    pub fn example(&self) -> Option<&Name> {
        self.proven.as_ref().or(self.damaged.as_ref().filter(|_| !self.has_intact_text))
    }
}

/// The bytes that each code page would have read as `content`.
fn originals(content: &str) -> impl Iterator<Item = Vec<u8>> {
    let to_cp437 = |it: char| match it.is_ascii() {
        true => Some(it as u8),
        false => CP437.chars().position(|other| other == it).map(|at| 0x80 + at as u8),
    };
    let encoded = ENCODINGS.into_iter().map(|it| it.encode(content));
    let encoded = encoded.filter(|(.., is_lossy)| !is_lossy).map(|(bytes, ..)| bytes.into_owned());
    let latin_1: Option<Vec<u8>> = content.chars().map(|it| u8::try_from(it).ok()).collect();
    encoded.chain(latin_1).chain(content.chars().map(to_cp437).collect::<Option<Vec<u8>>>())
}

/// Whether most bytes beyond ASCII form characters of three bytes. Text that was read correctly
/// hardly ever does so in another encoding.
fn is_mostly_utf8(bytes: &[u8]) -> bool {
    let characters = bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars());
    let long = characters.filter(|it| it.len_utf8() == 3).count();
    long >= 2 && long * 4 >= bytes.iter().filter(|it| !it.is_ascii()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTENT: &str = "title: 订单服务的名字\nlimit: 10\n";

    fn is_garbled(rows: &[(&str, &str)]) -> bool {
        let name = Name { namespace: "n".into(), group: "g".into(), data_id: "d".into() };
        let mut garbling = Garbling::default();
        for (content, original) in rows {
            garbling.add(&name, content, Md5::digest(original));
        }
        garbling.example().is_some()
    }

    #[test]
    fn each_misreading_is_recognized() {
        let cp437 = CONTENT.bytes().map(|it| match it.checked_sub(0x80) {
            Some(at) => CP437.chars().nth(at.into()).unwrap(),
            None => it.into(),
        });
        let mut contents =
            Vec::from_iter(ENCODINGS.map(|it| it.decode(CONTENT.as_bytes()).0.into_owned()));
        contents.extend([cp437.collect(), "title: ???????\nlimit: 10\n".to_owned()]);
        let latin_1 = |text: &str| String::from_iter(text.bytes().map(char::from));
        contents.extend([latin_1(CONTENT), latin_1(&latin_1(CONTENT))]);
        contents.push(contents[0].replace(char::REPLACEMENT_CHARACTER, "?"));

        assert_eq!(CP437.chars().count(), 128);
        for content in contents {
            assert!(is_garbled(&[("a: 1", "a: 1"), (&content, CONTENT)]), "{content}");
        }
    }

    #[test]
    fn edited_rows_are_not_garbled() {
        assert!(!is_garbled(&[(&CONTENT.replace("10", "20"), CONTENT), ("a: é", "a: 1")]));
        assert!(!is_garbled(&[(CONTENT, CONTENT), ("title: ???", "title: none")]));
    }
}
