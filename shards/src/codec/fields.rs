//! Binary encoding of owned values. A struct is encoded as its fields in order, and an enum as a
//! tag followed by the variant's fields. Reordering a declaration changes the stored format.

use super::{DecodeError, Reader, Writer};

pub trait Encodable: Sized {
    fn write(&self, writer: &mut Writer);
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;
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
}

impl<T: Encodable> Encodable for Vec<T> {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.len() as u64);
        self.iter().for_each(|element| element.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        (0..reader.u32()?).map(|_| T::read(reader)).collect()
    }
}

/// Declares a struct or an enum, and implements [`Encodable`] for it.
macro_rules! encoded {
    ($(#[$meta:meta])* pub struct $name:ident {
        $($(#[$field_meta:meta])* pub $field:ident: $kind:ty,)+
    }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $kind,)+
        }

        const _: () = {
            use $crate::codec::{DecodeError, Reader, Writer, fields::Encodable};
            impl Encodable for $name {
                fn write(&self, writer: &mut Writer) {
                    $(Encodable::write(&self.$field, writer);)+
                }

                fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                    Ok(Self { $($field: Encodable::read(reader)?,)+ })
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
