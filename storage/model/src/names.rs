//! Enumerations whose values have names in the API. One declaration prints, parses and documents them.

/// One value of an enumeration.
#[derive(Clone, Copy, Debug)]
pub struct Name<T> {
    pub value: T,
    pub name: &'static str,
    /// What the OpenAPI document says about the value; may be empty.
    pub note: &'static str,
}

/// An enumeration that [`named!`](crate::named) has declared.
pub trait Named: Copy + 'static {
    /// In the order of the variants.
    const NAMES: &[Name<Self>];
}

/// Declares an enumeration from rows `Variant = "name"` or `Variant = "name": "note"`, and implements [`Named`].
///
/// A field is written as `Type = placeholder`; lists of all values contain the placeholder.
#[macro_export]
macro_rules! named {
    (
        $(#[$meta:meta])*
        $vis:vis enum $type:ident {$(
            $(#[$variant_meta:meta])*
            $variant:ident $(($($field:ty = $placeholder:expr),+))? = $name:literal $(: $note:literal)?,
        )+}
    ) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $(#[$meta])*
        $vis enum $type {
            $($(#[$variant_meta])* $variant $(($($field),+))?,)+
        }

        impl $type {
            /// All values, in the order of the variants.
            #[allow(dead_code, reason = "not every enumeration is iterated")]
            $vis const ALL: [Self; [$($name),+].len()] = [$(Self::$variant $(($($placeholder),+))?),+];

            /// Returns the name in the API.
            #[must_use]
            $vis const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $name,)+
                }
            }
        }

        impl $crate::names::Named for $type {
            const NAMES: &[$crate::names::Name<Self>] = &[$($crate::names::Name {
                value: Self::$variant $(($($placeholder),+))?,
                name: $name,
                note: concat!($($note)?),
            }),+];
        }
    };
}
