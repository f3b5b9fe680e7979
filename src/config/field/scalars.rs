//! The getters for keys with a single value: a flag, a duration, a whole number, a size or a text.
//!
//! Each checks the value against the range in the key's declared type, `key.of`. It records the result for
//! `check-config --show` with `report.show`. `spot()` is the value in the file, or `None` if the key is not set.
//!
//! A key with a default, such as a `Duration`, is often read with the getter of `Option<Duration>`. The default is used
//! if that returns `None`.

use core::time::Duration;

use super::{AnyField, Field, Read};
use crate::config::file::Kind;
use crate::config::key::{Range, Type, Unset};
use crate::config::report::{Report, quoted};
use crate::config::setting::{Size, Text};
use crate::config::units;

impl Read<'_> for bool {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        let mut flag = false;
        if let Some(spot) = field.spot() {
            match spot.value.kind {
                Kind::Bool(value) => flag = value,
                _ => report.wrong_bare_type(spot, "true or false"),
            }
        }
        report.show(field.key, flag);
        flag
    }
}

impl Read<'_> for Duration {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        field.without_default().get_or(report, Self::from_millis(field.default_number()))
    }
}

impl Read<'_> for Option<Duration> {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        let spot = field.spot()?;
        let read =
            spot.value.whole().map(Duration::from_secs).or_else(|| units::duration(spot.value.text()?));
        let Some(duration) = read else {
            report.wrong_type(spot, "a duration (\"500ms\", \"10s\", \"5m\", \"24h\", or whole seconds)");
            return None;
        };

        let Range { min, max } = field.key.of.range();
        let (from, to) = (Duration::from_millis(min), Duration::from_millis(max));
        if !(from..=to).contains(&duration) {
            let [shown, from, to] = [duration, from, to].map(units::show_duration);
            report.at(spot, format!("must be from {from} to {to}, not {shown}"));
            return None;
        }

        report.show(field.key, units::show_duration(duration));
        Some(duration)
    }
}

impl<'s, 'v> Field<'s, 'v, Duration> {
    /// The same key, to be read as `None` if the file does not set it.
    pub fn without_default(self) -> Field<'s, 'v, Option<Duration>> {
        self.typed()
    }
}

impl Field<'_, '_, Option<Duration>> {
    /// Reads a duration whose default depends on other settings.
    pub fn get_or(self, report: &mut Report, default: Duration) -> Duration {
        // Show the default first. `get` replaces it if the file has a valid value.
        report.show(self.key, units::show_duration(default));
        self.get(report).unwrap_or(default)
    }
}

impl Read<'_> for u64 {
    type Value = Self;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Self {
        field.typed::<Option<Self>>().get_or(report, field.default_number())
    }
}

impl Field<'_, '_, Option<u64>> {
    /// Reads a number whose default depends on other settings.
    pub fn get_or(self, report: &mut Report, default: u64) -> u64 {
        let mut number = default;
        if let Some(spot) = self.spot() {
            let Range { min, max } = self.key.of.range();
            let out_of_range =
                |digits: &str| format!("must be a whole number from {min} to {max}, not {}", quoted(digits));

            // `count` is the value as a whole number. It also accepts digits in quotes.
            match (spot.value.count(), &spot.value.kind) {
                (Some(read), _) if (min..=max).contains(&read) => number = read,
                // A number that is out of range, negative or not whole.
                (_, Kind::Number(digits)) => report.at(spot, out_of_range(digits)),
                // A number in quotes that is out of range.
                (Some(_), Kind::Text(digits)) => report.at(spot, out_of_range(digits)),
                _ => report.wrong_bare_type(spot, "a whole number"),
            }
        }
        report.show(self.key, number);
        number
    }
}

impl Read<'_> for Size {
    type Value = u64;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> u64 {
        let mut size = field.default_number();
        if let Some(spot) = field.spot() {
            let range = field.key.of.range();
            match spot.value.whole().or(units::size(field.written())) {
                Some(read) if range.contains(read) => size = read,
                _ => {
                    let (from, to) = (units::show_size(range.min), units::show_size(range.max));
                    let text = format!(
                        "must be a size from {from} to {to}, such as \"1MiB\" or \"64KiB\", or bytes"
                    );
                    report.at(spot, text);
                }
            }
        }
        report.show(field.key, units::show_size(size));
        size
    }
}

impl Read<'_> for Text {
    type Value = Box<str>;

    fn read(field: Field<'_, '_, Self>, report: &mut Report) -> Box<str> {
        // A key of this type is always declared with a default.
        let Unset::Text(default) = field.key.unset else { unreachable!() };
        report.show(field.key, default);
        field.typed::<Option<Self>>().get(report).unwrap_or(default).into()
    }
}

impl<'v> Read<'v> for Option<Text> {
    type Value = Option<&'v str>;

    fn read(field: Field<'_, 'v, Self>, report: &mut Report) -> Option<&'v str> {
        let (spot, max) = (field.spot()?, field.key.of.length_max());
        let text = match field.key.of {
            Type::Path { .. } => spot.path(report, max)?,
            _ => spot.text(report, max)?,
        };
        report.show(field.key, text);
        Some(text)
    }
}

impl AnyField<'_, '_> {
    /// The declared default, for the file's profile or the handler's mode. A duration is in milliseconds.
    fn default_number(self) -> u64 {
        let Unset::Number(numbers) = &self.key.unset else { unreachable!() };
        numbers[self.object.variant].into()
    }
}
