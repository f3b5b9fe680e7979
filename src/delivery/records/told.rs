//! What an `event` handler has told people: its last word about each subject. This is the content of the handler's
//! record, as the published set is that of a job's.
//!
//! Alertmanager's notification log keeps the entry with the later date. Our nodes' dates may be wrong, so the record's
//! list of runs decides. If two runs did not know of each other, both their words stay until the next one replaces them.

use std::rc::Rc;

use serde::Serialize;

use super::record::{Record, RunEntry};
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, SavedEvent};
use crate::delivery::inputs::world::World;
use crate::encoding::json::objects;
use crate::limits::{NAME_MAX, WORDS_CLOSED_MAX, WORDS_MAX};

/// Sorted by run, the newest last.
#[derive(Default)]
pub struct Told(Vec<Word>);

#[derive(Clone, PartialEq)]
pub struct Word {
    pub event: Occurrence,
    pub by: Rc<str>,
    /// Without a hash the run has not ended or has failed, so people may or may not have got the message.
    pub run: RunEntry,
    /// The message said that the published set had not followed yet.
    pub awaits_set: bool,
}

objects! {
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedWord requires event, by, run {
        event: SavedEvent,
        by: Box<str>,
        run: RunEntry,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        awaits_set: bool,
    }
}

impl Told {
    /// A run begins to tell this. The earlier words stay until it succeeds.
    pub fn begin(&mut self, word: Word) {
        let is_retried = |old: &Word| {
            !old.is_sure() && old.event.has_subject_of(&word.event) && old.event.agrees_with(&word.event)
        };
        self.0.retain(|it| !is_retried(it));
        self.add(word);
    }

    /// A run has told this. `known` is the record as it was when the run began.
    pub fn succeed(&mut self, mut word: Word, known: &Record) {
        let is_earlier = |it: &Word| known.knows(&it.by, it.run) || (it.by == word.by && it.run <= word.run);
        self.0.retain(|it| !(word.event.replaces(&it.event) && is_earlier(it)));
        if !word.event.is_alarm() {
            word.event.outage = None;
        }
        self.add(word);
    }

    /// Each record comes with its runs. A word goes only if the other record knows its run and has replaced it.
    pub fn merge(&mut self, runs: &Record, other: Self, other_runs: &Record) {
        let new = other.0.iter().filter(|it| !self.0.contains(it) && !self.has_replaced(runs, it));
        let new: Vec<Word> = new.cloned().collect();
        self.0.retain(|it| other.0.contains(it) || !other.has_replaced(other_runs, it));
        new.into_iter().for_each(|word| self.add(word));
    }

    fn has_replaced(&self, runs: &Record, word: &Word) -> bool {
        // The subjects may differ: a `node-left` has replaced the word, and a `node-joined` that one.
        let replaces = |it: &Word| it.event.node == word.event.node && it.run > word.run;
        runs.knows(&word.by, word.run) && self.0.iter().any(replaces)
    }

    /// Beyond the limits the oldest words go, alarms last.
    fn add(&mut self, word: Word) {
        let at = self.0.partition_point(|it| (it.run, &it.by) <= (word.run, &word.by));
        self.0.insert(at, word);
        let is_closed = |it: &Word| it.is_sure() && !it.event.is_alarm();
        if self.0.len() > WORDS_MAX || self.0.iter().filter(|it| is_closed(it)).count() > WORDS_CLOSED_MAX {
            self.0.remove(self.0.iter().position(is_closed).unwrap_or(0));
        }
    }

    /// The last word about the subject of `event`, if it is certain what that was.
    pub fn last(&self, event: &Occurrence) -> Option<&Word> {
        let words = || self.0.iter().filter(|it| it.event.has_subject_of(event));
        let last = words().rfind(|it| it.is_sure())?;
        words().all(|it| it.event.agrees_with(&last.event)).then_some(last)
    }

    /// Whether people know what `event` says.
    pub fn has(&self, event: &Occurrence) -> bool {
        self.last(event).is_some_and(|last| last.event.agrees_with(event))
            && (event.is_alarm() || self.open(event).next().is_none())
    }

    /// The alarms that may be open, and that `event` would replace.
    pub fn open<'a>(&'a self, event: &'a Occurrence) -> impl Iterator<Item = &'a Word> {
        self.0.iter().filter(|it| it.event.is_alarm() && event.replaces(&it.event))
    }

    /// Whether a word rests on newer information than `event`. Only a node itself raises its incarnation, so all nodes
    /// agree on this, and two runners cannot contradict each other in turn.
    pub fn is_ahead_of(&self, world: &World<'_>, event: &Occurrence) -> bool {
        let is_ahead = |word: &Occurrence| match word.kind {
            // A node that returns after it was forgotten counts its incarnations anew.
            EventKind::NodeLeft => {
                word.incarnation >= event.incarnation
                    && event.kind != EventKind::NodeLeft
                    && world.member(&event.node).is_none_or(|member| !member.state.is_running())
            }
            // So does another server that takes over the name.
            _ if event.kind.is_local() || !event.replaces(word) || word.addrs != event.addrs => false,
            EventKind::NodeFailed if event.kind == EventKind::NodeJoined => {
                word.incarnation >= event.incarnation
            }
            _ => word.incarnation > event.incarnation,
        };
        self.0.iter().any(|it| it.is_sure() && it.event.node == event.node && is_ahead(&it.event))
    }

    /// A provider's fault makes a handler fail on every node. With `group`, the first one speaks for all. So does
    /// the first of the servers that share a certificate.
    pub fn is_told_for_all(&self, world: &World<'_>, config: &Config, event: &Occurrence) -> bool {
        let is_alike = |other: &Occurrence| {
            (other.kind, &other.app, other.key()) == (event.kind, &event.app, event.key())
                // With many apps, each node has other handlers that fail.
                && (other.why() == event.why() || event.key() == "*")
                && other.node != event.node
                && world.member(&other.node).is_some_and(|member| member.state.is_running())
        };
        (event.kind == EventKind::CertificateExpiring
            || (event.kind == EventKind::HandlerFailing && config.group.is_some()))
            && self.0.iter().any(|word| word.is_sure() && is_alike(&word.event))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Word> {
        self.0.iter()
    }

    pub fn saved(&self) -> Vec<SavedWord> {
        let saved = |word: &Word| SavedWord {
            event: SavedEvent::new(&word.event, 0, 0),
            by: (*word.by).into(),
            run: word.run,
            awaits_set: word.awaits_set,
        };
        self.0.iter().map(saved).collect()
    }

    /// Skips the words that are invalid or beyond the limit, and those whose run is not among `runs`.
    pub fn restore(saved: &[SavedWord], runs: &Record) -> Self {
        let mut told = Self::default();
        for SavedWord { event, by, run, awaits_set } in saved.iter().take(WORDS_MAX).cloned() {
            let is_known = by.len() <= NAME_MAX && runs.knows(&by, run);
            if is_known && let Some(event) = event.occurrence() {
                told.add(Word { event, by: by.into(), run, awaits_set });
            }
        }
        told
    }
}

impl Word {
    pub fn is_sure(&self) -> bool {
        self.run.hash.is_some()
    }
}
