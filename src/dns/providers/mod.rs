//! The adapters for the DNS providers, one for each API.
//!
//! An adapter reads its API's zones and records into the common types of `dns/records.rs`, and turns the planned
//! changes into requests.

mod cloudflare;
mod desec;
mod digitalocean;
mod gandi;
mod hetzner;
mod lexicon;
mod nsupdate;
mod pages;
mod powerdns;

use crate::dns::context::Context;
use crate::dns::error::Result;
use crate::dns::profile::Profile;
use crate::dns::update::Provider;

/// All providers: the facts about each, and the function that creates its adapter.
pub const ALL: [(&Profile, Connect); 8] = [
    (&cloudflare::PROFILE, cloudflare::connect),
    (&desec::PROFILE, desec::connect),
    (&digitalocean::PROFILE, digitalocean::connect),
    (&gandi::PROFILE, gandi::connect),
    (&hetzner::PROFILE, hetzner::connect),
    (&lexicon::PROFILE, lexicon::connect),
    (&nsupdate::PROFILE, nsupdate::connect),
    (&powerdns::PROFILE, powerdns::connect),
];

/// Creates a provider's adapter and checks its own settings, without sending anything.
pub type Connect = for<'a> fn(Context<'a>) -> Result<Box<dyn Provider + 'a>>;
