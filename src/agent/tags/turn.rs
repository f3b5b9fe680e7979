//! Announces the turn of `maint run`, so that alerts can tell it from other maintenance.
//!
//! A turn has one override for each app, each in its own stage: the command is running, the app is being checked
//! afterwards, or the command has failed.
//!
//! If this server was an app's only published one, it also announces that it keeps that *place* in DNS, in one of three
//! ways. With `Stays`, it remains in DNS throughout. With `Serves`, it leaves DNS but goes on serving until its command
//! begins. With `Returns`, it is only published again as soon as it is up.

use crate::agent::OwnApp;
use crate::agent::overrides::turn::Work;
use crate::agent::overrides::{Override, Overrides};
use crate::check::AppState;
use crate::delivery::inputs::turn_tag::{Stage, TurnTag};
use crate::safety::ranking::tags::KeptPlace;
use crate::tags::Entry;

/// The tag that announces this server's turn, if it has one. If commands for single apps have left them in different
/// stages, the worst stage is announced.
pub fn entry(apps: &[OwnApp], overrides: &Overrides) -> Option<Entry> {
    for stage in [Stage::Failed, Stage::Checking, Stage::Working] {
        let entries = overrides
            .list()
            .filter(|entry| stage_of(entry) == Some(stage) && !is_also_manual(entry, overrides));
        let names: Vec<&str> = entries.map(|entry| entry.app.as_deref().unwrap_or("*")).collect();
        if names.is_empty() {
            continue;
        }

        // `*` stands for all apps of this server.
        let served = apps.iter().filter(|own| own.checks.has_instance()).count();
        let apps = if names.len() == served { "*" } else { &names.join(",") };
        return Some(TurnTag { stage, apps }.entry());
    }
    None
}

/// What this server announces about its reserved place in DNS for the app, or `None` if it has none. If it cannot keep
/// the place in the way that was reserved, it announces [`KeptPlace::Returns`].
pub fn kept_place(own: &OwnApp, overrides: &Overrides) -> Option<KeptPlace> {
    let reserved = overrides
        .reservation
        .as_ref()
        .filter(|reserved| reserved.apps.contains(&own.checks.config().name))?;
    let turn = overrides.list().find(|entry| entry.is_turn_of(Some(own.name())));
    // `Serves` and `Stays` need a turn whose `maint run` is alive, as its lease shows, and no other maintenance of the
    // app.
    let Some(turn) = turn.filter(|turn| overrides.lease.is_some() && !is_also_manual(turn, overrides)) else {
        return Some(KeptPlace::Returns);
    };

    let is_possible = match reserved.how {
        KeptPlace::Serves => own.can_serve() && !turn.has_failed(),
        KeptPlace::Stays => own.can_serve() || own.hand_over.protection.works(),
        KeptPlace::Returns => true,
    };
    Some(if is_possible { reserved.how } else { KeptPlace::Returns })
}

/// The stage to announce for an override. `None` if it belongs to no turn, or to one that was taken by hand and has not
/// failed.
fn stage_of(entry: &Override) -> Option<Stage> {
    match entry.turn? {
        turn if turn.stage.has_failed() => Some(Stage::Failed),
        turn if turn.work == Work::Manual => None,
        turn if turn.stage.awaits_checks() => Some(Stage::Checking),
        _ => Some(Stage::Working),
    }
}

/// Whether a plain `maint on` keeps the app of `turn` out too. The turn is then not announced for that app.
fn is_also_manual(turn: &Override, overrides: &Overrides) -> bool {
    let mut manual = overrides.list().filter(|entry| entry.turn.is_none() && entry.state == AppState::Maint);
    manual.any(|entry| entry.node.is_none() && (entry.app.is_none() || entry.app == turn.app))
}
