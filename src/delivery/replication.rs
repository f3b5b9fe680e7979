//! How the nodes learn of each other's runs of the shared handlers.
//!
//! Each job, and each `event` handler, has a *record* of what it has published or sent. After a run, a node announces
//! the run's number in an `h.*` tag. A node that sees an unknown run in a tag fetches that peer's records, and merges
//! them into its own. This file does both sides of that for all handlers together.

use serde_json::value::RawValue;

use super::Delivery;
use super::handler::Handler;
use super::inputs::config::{Config, Mode};
use super::inputs::tag;
use super::inputs::tag::{Availability, Hash, NUMBER_MAX, Tag};
use super::inputs::world::World;
use super::peers::fetch::SharedRecord;
use super::runs::context::Pass;
use crate::collections::long_buffer;
use crate::encoding::json;
use crate::tags::{Entry, Name};
use crate::time::Instant;

impl Delivery {
    /// Takes in the other nodes' tags. This may change records, so it comes before the decisions.
    pub fn read_tags(&mut self, now: Instant, world: &World<'_>) {
        // A pass begins here, and computes the time of the next one anew.
        self.out.deadline = None;
        let mut pass = Pass { now, world, out: &mut self.out };
        shared_mut(&mut self.handlers).for_each(|handler| handler.read_tags(&mut pass));
        // Ask a peer for its records if that is needed. A *replica* is this node's version of a record, and its
        // `missing` runs are those that a tag has shown and the record lacks.
        let replicas: Vec<_> =
            shared_mut(&mut self.handlers).flat_map(|handler| handler.work.replicas()).collect();
        let keys: Vec<&str> = replicas.iter().map(|(key, _)| *key).collect();
        let missing_runs = replicas.into_iter().flat_map(|(_, replica)| replica.missing.iter_mut());
        self.fetcher.update(&mut pass, &keys, missing_runs);
        self.share_published_sets();
    }

    /// Saves memory. Sites on the same servers have equal published sets, and a set is reference-counted. So a job
    /// whose set equals that of the previous job gets a reference to that one.
    fn share_published_sets(&mut self) {
        let mut previous = None;
        for job in self.handlers.iter_mut().flat_map(|handler| handler.work.jobs_mut()) {
            let published = &mut job.replica.record.published;
            if *published == previous {
                published.clone_from(&previous);
            }
            previous.clone_from(published);
        }
    }

    /// The result of [`super::Action::FetchRecords`]; `None` if the request failed.
    pub fn handle_records(&mut self, now: Instant, node: &str, answer: Option<&[u8]>) {
        let records = answer.and_then(|text| json::read::<Vec<&RawValue>>(text).ok());
        self.fetcher.handle_answer(now, node, records.is_some());
        // One at a time, to keep the memory small.
        for text in records.unwrap_or_default() {
            let Ok(record) = json::read::<SharedRecord>(text.get()) else { continue };
            shared_mut(&mut self.handlers)
                .for_each(|handler| handler.handle_record(now, &record, &mut self.out));
        }
    }

    /// Takes an outdated version of this node's tags that a peer has. They may be from before a restart, and show a run
    /// that the state file lacks. `meta` has them in encoded form.
    pub fn handle_own_tags(&mut self, now: Instant, unix_now: u64, meta: &[u8]) {
        shared_mut(&mut self.handlers).for_each(|handler| handler.handle_own_tags(now, unix_now, meta));
    }

    /// The answer to a peer's request for records.
    pub fn shared_records(&self) -> Vec<u8> {
        let records = || self.shared_handlers().flat_map(Handler::records);
        json::text_in(long_buffer(), &json::Each(records)).into_bytes()
    }

    /// This node's `h.*` tags.
    pub fn tags(&self) -> Vec<Entry> {
        let tags = self.shared_handlers().flat_map(Handler::tags);
        tags.map(|(state, tag)| Name::Handler(&state.key).with(&tag.to_string())).collect()
    }

    /// The `h.*` tags at their greatest length, to check that they fit into what gossip can carry.
    pub fn tags_max(configs: &[Config]) -> Vec<Entry> {
        let longest = Tag { state: Availability::Running, number: NUMBER_MAX, hash: Hash::Of(u32::MAX) };
        let mut tags = Vec::new();
        for config in configs.iter().filter(|config| config.place.is_one()) {
            match config.mode {
                Mode::Sync | Mode::Picored1 => {
                    tags.extend(config.apps.iter().map(|app| tag_entry(config, Some(app), longest)));
                }
                Mode::Fence => {}
                Mode::Event => tags.push(tag_entry(config, None, longest)),
                // The tag of a `serf` handler never shows a run.
                Mode::Serf => {
                    tags.push(tag_entry(config, None, Tag { number: 0, hash: Hash::Nothing, ..longest }))
                }
            }
        }
        tags
    }
}

/// The name and value of a handler's tag.
fn tag_entry(config: &Config, app: Option<&str>, tag: Tag) -> Entry {
    Name::Handler(&tag::key(&config.name, app)).with(&tag.to_string())
}

/// The handlers that one node runs for the whole cluster.
fn shared_mut(handlers: &mut [Handler]) -> impl Iterator<Item = &mut Handler> {
    handlers.iter_mut().filter(|handler| handler.config.place.is_one())
}
