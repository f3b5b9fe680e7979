//! Reads three settings of an app that decide what is published.
//!
//! `min_up` is the least number of servers that stay in DNS, and `all_down` says what is published when no server is up.
//! `outside` says whether other nodes probe the app at its public address, and how often.
//!
//! A *word* is one of a key's fixed choices, such as `"off"`. `field.word` reads it, and `field.otherwise` reads the
//! key as its other type. A *spot* is a value with its place in the file. After an error the file is refused, so the
//! value that is returned then does not matter.

use crate::config::file::Kind;
use crate::config::key::Range;
use crate::config::report::Report;
use crate::config::schema::app::{self, AllDownWord, App, OutsideWord};
use crate::config::section::Section;
use crate::config::{publish, units};
use crate::safety::outside::Outside;
use crate::safety::{AllDown, MinUp};

/// Reads `min_up`, which is a number of nodes or a percentage.
pub fn min_up(report: &mut Report, section: &Section<'_, App>) -> MinUp {
    if let Some(percent) = units::percent(section.field(&app::MIN_UP).written()) {
        report.show(&app::MIN_UP, format!("{percent}%"));
        return MinUp::Percent(percent);
    }
    // The value is no percentage. Check it here, because the usual message for a number would not mention percentages.
    let Range { min, max } = app::MIN_UP.of.range();
    if let Some(spot) = section.spot(&app::MIN_UP)
        && !spot.value.whole().is_some_and(|count| (min..=max).contains(&count))
    {
        let wanted = format!("a number of nodes from {min} to {max}, or a share such as \"50%\"");
        report.wrong_bare_type(spot, &wanted);
        return MinUp::Count(0);
    }
    MinUp::Count(section.get(&app::MIN_UP, report) as u32)
}

/// Reads `all_down`, which is a word or a list of fallback addresses.
pub fn all_down(report: &mut Report, section: &Section<'_, App>) -> AllDown {
    let field = section.field(&app::ALL_DOWN);
    if field.otherwise().is_empty_list() {
        field.reject(report, "is an empty list; to publish nothing, write \"empty\"");
    }
    match (field.word(report), field.spot()) {
        // `best` is also the default, for a file that does not set the key.
        (_, None) | (Some(AllDownWord::Best), _) => AllDown::Best,
        (Some(AllDownWord::Keep), _) => AllDown::Keep,
        (Some(AllDownWord::All), _) => AllDown::All,
        (Some(AllDownWord::Empty), _) => AllDown::Empty,
        // The value is neither one of the words nor a list.
        (None, Some(spot)) if !matches!(spot.value.kind, Kind::List(_)) => {
            report.wrong_type(spot, "\"best\", \"keep\", \"all\", \"empty\" or a list of addresses");
            AllDown::Keep
        }
        (None, _) => AllDown::Fallback(publish::addresses(report, field.otherwise())),
    }
}

/// Reads an app's `outside`: `"off"`, `"auto"`, `"warn"` or an interval. `has_verify` says whether the app has the
/// endpoint that the probes need, from its setting `verify`. Returns `None` for `"off"`.
pub fn outside(report: &mut Report, app: &Section<'_, App>, has_verify: bool) -> Option<Outside> {
    let field = app.field(&app::OUTSIDE);
    let word = field.word(report);
    if !has_verify && word != Some(OutsideWord::Off) {
        let text = "needs an endpoint to try; set \"verify\" to something like \"tcp://{addr}:443\"";
        field.reject(report, text);
    }
    let starts_with_digit = field.written().starts_with(|c: char| c.is_ascii_digit());
    match (word, field.spot()) {
        (Some(OutsideWord::Off), _) => None,
        (Some(OutsideWord::Warn), _) => Some(Outside::WARN),
        (Some(OutsideWord::Auto), _) => Some(Outside::AUTO),
        // The value is none of the words, and does not look like a duration either.
        (None, Some(spot)) if !starts_with_digit && !matches!(spot.value.kind, Kind::Number(_)) => {
            report.wrong_type(spot, "\"off\", \"auto\", \"warn\" or an interval such as \"60s\"");
            None
        }
        (None, _) => Some(Outside::every(field.otherwise().get(report).unwrap_or_default())),
    }
}
