//! The macro `packed!`, which gives a struct or an enum a packed form, so that a child can hand it to the daemon.
//!
//! ```text
//! packed! {
//!     struct Sample { shapes, result }
//!     enum Shape { Plain, Wrapped(addr), Named { name, ports } }
//! }
//! ```
//!
//! A struct is written as its fields in the listed order. An enum is written as the position of its variant in the list,
//! and then that variant's fields.

/// Implements [`Pack`] for structs and enums. The compiler reports a field or a variant that is missing from the list.
macro_rules! packed {
    () => {};
    (struct $type:ty { $($field:ident),+ $(,)? } $($more:tt)*) => {
        impl $crate::encoding::packed::Pack for $type {
            fn pack(&self, packer: &mut $crate::encoding::packed::Packer) {
                $($crate::encoding::packed::Pack::pack(&self.$field, packer);)+
            }

            fn unpack(unpacker: &mut $crate::encoding::packed::Unpacker<'_>) -> Self {
                Self { $($field: $crate::encoding::packed::Pack::unpack(unpacker)),+ }
            }
        }
        $crate::encoding::packed::packed!($($more)*);
    };
    (enum $type:ty {
        $($variant:ident $(($item:ident))? $({ $($field:ident),+ })?),+ $(,)?
    } $($more:tt)*) => {
        // The unnamed constant keeps `Variant` private to this implementation.
        const _: () = {
            // A copy of the enum without its fields, which gives each variant its number.
            #[derive(Clone, Copy)]
            enum Variant { $($variant),+ }

            impl $crate::encoding::packed::Pack for $type {
                fn pack(&self, packer: &mut $crate::encoding::packed::Packer) {
                    match self {$(
                        Self::$variant $(($item))? $({ $($field),+ })? => {
                            packer.number(Variant::$variant as u64);
                            $($crate::encoding::packed::Pack::pack($item, packer);)?
                            $($($crate::encoding::packed::Pack::pack($field, packer);)+)?
                        }
                    )+}
                }

                fn unpack(unpacker: &mut $crate::encoding::packed::Unpacker<'_>) -> Self {
                    match unpacker.one_of(&[$(Variant::$variant),+]) {$(
                        Variant::$variant => {
                            $(let $item = $crate::encoding::packed::Pack::unpack(unpacker);)?
                            $($(let $field = $crate::encoding::packed::Pack::unpack(unpacker);)+)?
                            Self::$variant $(($item))? $({ $($field),+ })?
                        }
                    )+}
                }
            }
        };
        $crate::encoding::packed::packed!($($more)*);
    };
}

pub(crate) use packed;
