//! Enums whose variants have names in files, tags, replies or the log.

/// Declares an enum in which each variant has a name, as in `pub enum Change { Install = "install", Use = "use", }`.
///
/// The enum gets the lists `ALL` and `NAMES`, and `as_str` and `parse` to convert between them. `Display` and serde use
/// the names too. The packed form, in which a child hands values to the daemon, uses the variant's position.
macro_rules! names {
    ($(#[$meta:meta])* $vis:vis enum $enum:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $vis enum $enum { $($(#[$doc])* $variant,)+ }

        #[allow(dead_code)]
        impl $enum {
            pub const ALL: [Self; Self::NAMES.len()] = [$(Self::$variant),+];
            pub const NAMES: &'static [&'static str] = &[$($name),+];

            pub const fn as_str(self) -> &'static str {
                Self::NAMES[self as usize]
            }

            pub fn parse(name: &str) -> Option<Self> {
                $crate::encoding::names::position(Self::NAMES, name).map(|at| Self::ALL[at])
            }
        }

        impl $crate::encoding::names::Named for $enum {
            const NAMES: &'static [&'static str] = $enum::NAMES;

            fn at(position: usize) -> Self {
                Self::ALL[position]
            }

            fn name(self) -> &'static str {
                self.as_str()
            }

            fn named(name: &str) -> Option<Self> {
                Self::parse(name)
            }
        }

        impl $crate::encoding::packed::Pack for $enum {
            fn pack(&self, packer: &mut $crate::encoding::packed::Packer) {
                packer.number(*self as u64);
            }

            fn unpack(unpacker: &mut $crate::encoding::packed::Unpacker<'_>) -> Self {
                unpacker.one_of(&Self::ALL)
            }
        }

        impl core::fmt::Display for $enum {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl serde::Serialize for $enum {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $enum {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let name = <String as serde::Deserialize>::deserialize(deserializer)?;
                Self::parse(&name).ok_or_else(|| serde::de::Error::unknown_variant(&name, Self::NAMES))
            }
        }
    };
}
pub(crate) use names;

/// An enum that `names!` has declared.
pub trait Named: Copy {
    const NAMES: &'static [&'static str];

    /// The variant whose name has this position in `NAMES`.
    fn at(position: usize) -> Self;
    fn name(self) -> &'static str;
    /// The variant with this name.
    fn named(name: &str) -> Option<Self>;
}

/// The position of `name` in `names`. All enums share this function, which keeps the program small.
pub(crate) fn position(names: &[&str], name: &str) -> Option<usize> {
    names.iter().position(|known| *known == name)
}

#[cfg(test)]
mod tests {
    names! {
        enum Light {
            Red = "red",
            DarkGreen = "dark-green",
        }
    }

    #[test]
    fn every_name_leads_back_to_its_variant() {
        assert_eq!(Light::ALL.map(Light::as_str), ["red", "dark-green"]);
        assert_eq!(["dark-green", "Red"].map(Light::parse), [Some(Light::DarkGreen), None]);
        assert_eq!(serde_json::to_string(&Light::DarkGreen).unwrap(), "\"dark-green\"");
        let error = serde_json::from_str::<Light>("\"blue\"").unwrap_err().to_string();
        assert!(error.starts_with("unknown variant `blue`, expected `red` or `dark-green`"), "{error}");
    }
}
