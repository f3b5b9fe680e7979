//! Finds out from the daemon's reply to `why` whether a server's addresses are still in DNS.
//!
//! `maint on` and `maint run` wait until they are not. In that reply, an address's `shown` says whether it is in the
//! published set, and `publish` whether it is in the desired set. An address counts as still published unless it is known to
//! be gone.

use std::path::Path;

use crate::control::{Members, Request, Why, WhyAddress, WhyJob};
use crate::delivery::inputs::tag::{self, Hash, Tag};
use crate::driver::os::exit;
use crate::tags::Name;
use crate::tools::client::{Failure, reply_to};

/// Finds an address of `node` that may still be published, and returns it with its app's name. It prefers an address
/// that is in the desired set, because waiting will not remove that one.
pub fn still_published<'a>(
    socket: &Path,
    why: &'a Why,
    only_app: Option<&str>,
    node: &str,
) -> Result<Option<(&'a str, &'a WhyAddress)>, Failure> {
    let mut found = None;
    for app in why.apps.iter().filter(|app| only_app.is_none_or(|name| app.name == name)) {
        let in_doubt = app.jobs.iter().any(is_in_doubt);
        let mut own = app.addresses.iter().filter(|address| address.node == node);
        let Some(address) = own.find(|address| address.shown != Some(false) || in_doubt) else { continue };

        // Only a node that has a job for the app knows its published set.
        let has_handler_here = !app.jobs.is_empty();
        if !has_handler_here && !has_handler_elsewhere(socket, &app.name)? {
            continue; // Nothing publishes this app.
        }
        if !has_handler_here && !is_desired(address) {
            let text = "this node has no handler for the app, so it cannot confirm that the address was \
                 removed: run `picored why` on a node that has the handler";
            return Err(Failure::new(exit::REFUSED, text.into()));
        }
        // Keep the address that was found earlier only if it is in the desired set.
        if found.is_none_or(|(_, earlier)| !is_desired(earlier)) {
            found = Some((app.name.as_str(), address));
        }
    }
    Ok(found)
}

/// The message about an address that [`still_published`] has found.
pub fn still_published_text(why: &Why, remaining: &WhyAddress) -> String {
    // `waiting` says why this node may make no changes at all. That goes before the reason for the single address.
    let reason = why.waiting.as_ref().unwrap_or(&remaining.why);
    let state = if remaining.shown == Some(true) { "is still" } else { "may still be" };
    format!("{} {state} published: {reason} (see `picored why`)", remaining.address)
}

/// Whether the safety rules want the address published.
pub fn is_desired(address: &WhyAddress) -> bool {
    address.publish == Some(true)
}

/// Whether the job's latest run is unfinished or has failed, so that it is unknown what DNS has.
///
/// `job.records` holds each node's tag for the job, with the number of its last run and a hash of the set that it has
/// published. The tag with the highest number is that of the latest run.
fn is_in_doubt(job: &WhyJob) -> bool {
    let tags = job.records.iter().filter_map(|(node, record)| Some((Tag::parse(record)?, node)));
    tags.max_by_key(|(tag, node)| (tag.number, *node)).is_some_and(|(tag, _)| tag.hash == Hash::Unknown)
}

/// Whether any member has a handler for the app, which shows in a tag `h.HANDLER.APP`.
fn has_handler_elsewhere(socket: &Path, app: &str) -> Result<bool, Failure> {
    let Members { members } = reply_to(socket, &Request::Members)?.require("members")?.parse()?;
    let is_of_app = |name: &str| match Name::parse(name) {
        Some(Name::Handler(key)) => tag::split_key(key).1 == Some(app),
        _ => false,
    };
    Ok(members.iter().any(|member| member.tags.keys().any(|name| is_of_app(name))))
}
