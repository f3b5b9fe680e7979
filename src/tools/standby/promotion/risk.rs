//! Says what could be lost if this server became the primary without a last copy from the old one.
//!
//! The facts come from the daemon, as a `Role`. Its `stage` is about the data on this server, and `has_writes` means that the
//! primary takes writes. `site.copying()` says who copies the data: picored (`Made`), or the operator, whose copy has a known age
//! (`Watched`) or not (`Unknown`).

use core::time::Duration;

use crate::control::Role;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::publish_limit::Copying;
use crate::text::duration;
use crate::tools::standby::record::CopyRecord;
use crate::tools::standby::site::StandbyApp;

/// Says why this server needs `--force` to be promoted without a last copy from the primary. `None` if it does not.
pub fn obstacle(site: &StandbyApp<'_>, role: &Role) -> Option<String> {
    let me = site.node();
    let force_advice = how_to_force(site);
    let primary = role.primary.as_deref().unwrap_or_default();

    if role.stage == Stage::Behind {
        Some(format!("{me} has older data than a standby. {force_advice}"))
    } else if role.stage == Stage::NoData {
        Some(format!("{me} has no copy of the data. {force_advice}"))
    } else if primary == me {
        // This server is the primary already, but takes no writes because it has yet to hear from a standby.
        Some(format!("a standby that {me} cannot reach may have newer data. {force_advice}"))
    } else if role.has_writes && site.copying() == Copying::Made {
        Some(format!("{primary} still takes writes, which would be lost. {force_advice}"))
    } else if role.has_writes {
        Some(format!("{primary} still takes writes; run `picored maint on` there, and copy its data"))
    } else if let Some(flaw) =
        CopyRecord::read(site).map_or_else(|why| vec![why], |record| record.flaws(site)).first()
    {
        Some(format!("{flaw}. {force_advice}"))
    } else if role.is_stale && site.copying() != Copying::Unknown {
        // The last copy is too old for a promotion without `--force`.
        Some(format!("{}. {force_advice}", describe_age(me, role)))
    } else {
        None
    }
}

/// The sentence that tells the operator how to force the promotion.
pub fn how_to_force(site: &StandbyApp<'_>) -> String {
    format!("To promote {} anyway, run `picored promote {} --force` on it", site.node(), site.app)
}

/// Says how old the data on this server, `me`, is. It also says for how long the primary has taken writes since then,
/// and why the last copy has failed, if it has.
pub fn describe_age(me: &str, role: &Role) -> String {
    let Some(age) = role.age_secs else { return format!("it is unknown how old the data on {me} is") };
    let [age, missing] = [age, role.missing_secs].map(|secs| duration(Duration::from_secs(secs)));
    let failure = if role.failure.is_empty() {
        String::new()
    } else {
        format!("; the copy is incomplete: {}", role.failure)
    };
    format!("the data on {me} is {age} old, and lacks up to {missing} of writes{failure}")
}
