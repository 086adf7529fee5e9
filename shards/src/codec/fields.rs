//! Binary encoding of owned values. A struct is encoded as its fields in order, and an enum as a
//! tag followed by the variant's fields. Reordering a declaration changes the stored format.
//!
//! A struct's `added` fields are not part of that encoding. Those of a whole value, however deeply
//! nested, follow it as one extension, which is omitted while they all have their defaults. So a
//! value that uses none of them keeps the bytes that earlier releases read.

use super::{DecodeError, Reader, Writer};

pub trait Encodable: Sized {
    fn write(&self, writer: &mut Writer);
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;

    /// Writes the added fields in this value. Their defaults must be encoded as zero bytes.
    fn write_added(&self, _: &mut Writer) {}

    fn read_added(&mut self, _: &mut Reader<'_>) -> Result<(), DecodeError> {
        Ok(())
    }
}

/// The encoded added fields of `value`, or nothing if they all have their defaults.
fn extension(value: &impl Encodable) -> Vec<u8> {
    let mut writer = Writer::default();
    value.write_added(&mut writer);
    Some(writer.finish()).filter(|bytes| bytes.iter().any(|byte| *byte != 0)).unwrap_or_default()
}

/// Writes a value and its extension. [`read_extended`] needs them to be the last bytes.
pub fn write_extended(value: &impl Encodable, writer: &mut Writer) {
    value.write(writer);
    writer.raw(&extension(value));
}

/// Reads a value and its extension, and rejects any further bytes.
pub fn read_extended<T: Encodable>(mut reader: Reader<'_>) -> Result<T, DecodeError> {
    let mut value = T::read(&mut reader)?;
    if reader.rest().iter().any(|byte| *byte != 0) {
        value.read_added(&mut reader)?;
    }
    reader.finish().map(|()| value)
}

impl Encodable for u64 {
    fn write(&self, writer: &mut Writer) {
        writer.u64(*self);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.u64()
    }
}

impl Encodable for u32 {
    fn write(&self, writer: &mut Writer) {
        writer.u64((*self).into());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.u32()
    }
}

impl Encodable for bool {
    fn write(&self, writer: &mut Writer) {
        writer.u8((*self).into());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err("an invalid flag"),
        }
    }
}

/// A flag after the last field of a released extension. It takes no bytes while it is false.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TrailingFlag(pub bool);

impl Encodable for TrailingFlag {
    fn write(&self, writer: &mut Writer) {
        if self.0 {
            true.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self(reader.rest().starts_with(&[1]) && bool::read(reader)?))
    }
}

/// Text at the very end of an extension. It takes no bytes while it is empty, and must be empty
/// after a [`TrailingFlag`] that is false.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrailingText(pub String);

impl Encodable for TrailingText {
    fn write(&self, writer: &mut Writer) {
        if !self.0.is_empty() {
            self.0.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.rest() {
            [] | [0, ..] => Ok(Self::default()),
            _ => String::read(reader).map(Self),
        }
    }
}

impl Encodable for String {
    fn write(&self, writer: &mut Writer) {
        writer.text(self);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.text().map(str::to_owned)
    }
}

impl<const N: usize> Encodable for [u8; N] {
    fn write(&self, writer: &mut Writer) {
        writer.raw(self);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.array()
    }
}

impl<T: Encodable> Encodable for Option<T> {
    fn write(&self, writer: &mut Writer) {
        self.is_some().write(writer);
        self.iter().for_each(|value| value.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        bool::read(reader)?.then(|| T::read(reader)).transpose()
    }

    fn write_added(&self, writer: &mut Writer) {
        self.iter().for_each(|value| value.write_added(writer));
    }

    fn read_added(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.iter_mut().try_for_each(|value| value.read_added(reader))
    }
}

impl<T: Encodable> Encodable for Vec<T> {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.len() as u64);
        self.iter().for_each(|element| element.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        (0..reader.u32()?).map(|_| T::read(reader)).collect()
    }

    fn write_added(&self, writer: &mut Writer) {
        self.iter().for_each(|element| element.write_added(writer));
    }

    fn read_added(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.iter_mut().try_for_each(|element| element.read_added(reader))
    }
}

/// Declares a struct or an enum, and implements [`Encodable`] for it.
macro_rules! encoded {
    ($(#[$meta:meta])* pub struct $name:ident {
        $($(#[$field_meta:meta])* pub $field:ident: $kind:ty,)+
    } $(added {
        $($(#[$added_meta:meta])* pub $added:ident: $added_kind:ty,)+
    })?) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $kind,)+
            $($($(#[$added_meta])* pub $added: $added_kind,)+)?
        }

        const _: () = {
            use $crate::codec::{DecodeError, Reader, Writer, fields::Encodable};
            impl Encodable for $name {
                fn write(&self, writer: &mut Writer) {
                    $(Encodable::write(&self.$field, writer);)+
                }

                fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                    Ok(Self {
                        $($field: Encodable::read(reader)?,)+
                        $($($added: Default::default(),)+)?
                    })
                }

                fn write_added(&self, writer: &mut Writer) {
                    $(self.$field.write_added(writer);)+
                    $($(
                        Encodable::write(&self.$added, writer);
                        self.$added.write_added(writer);
                    )+)?
                }

                fn read_added(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
                    $(self.$field.read_added(reader)?;)+
                    $($(
                        self.$added = Encodable::read(reader)?;
                        self.$added.read_added(reader)?;
                    )+)?
                    Ok(())
                }
            }
        };
    };
    ($(#[$meta:meta])* pub enum $name:ident {
        $($(#[$doc:meta])* $variant:ident $({ $($field:ident: $kind:ty),+ })? = $tag:literal,)+
    }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum $name {
            $($(#[$doc])* $variant $({ $($field: $kind),+ })?,)+
        }

        const _: () = {
            use $crate::codec::{DecodeError, Reader, Writer, fields::Encodable};
            impl Encodable for $name {
                fn write(&self, writer: &mut Writer) {
                    match self {
                        $(Self::$variant $({ $($field),+ })? => {
                            writer.u8($tag);
                            $($(Encodable::write($field, writer);)+)?
                        })+
                    }
                }

                fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                    Ok(match reader.u8()? {
                        $($tag => Self::$variant $({ $($field: Encodable::read(reader)?),+ })?,)+
                        _ => return Err(concat!("unknown variant of ", stringify!($name))),
                    })
                }

                fn write_added(&self, _writer: &mut Writer) {
                    match self {
                        $(Self::$variant $({ $($field),+ })? => {
                            $($($field.write_added(_writer);)+)?
                        })+
                    }
                }

                fn read_added(&mut self, _reader: &mut Reader<'_>) -> Result<(), DecodeError> {
                    match self {
                        $(Self::$variant $({ $($field),+ })? => {
                            $($($field.read_added(_reader)?;)+)?
                        })+
                    }
                    Ok(())
                }
            }
        };
    };
}

/// Declares an enum whose variants each have a numeric tag for storage and a name for the APIs.
macro_rules! named {
    ($(#[$meta:meta])* pub enum $name:ident {
        $($(#[$doc:meta])* $variant:ident = ($tag:literal, $text:literal),)+
    }) => {
        $crate::codec::fields::encoded! {
            $(#[$meta])*
            #[derive(Copy)]
            pub enum $name { $($(#[$doc])* $variant = $tag,)+ }
        }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }

            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|variant| variant.name() == name)
            }
        }
    };
}

pub(crate) use {encoded, named};
