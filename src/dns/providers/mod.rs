//! The adapters. Each turns one API's zones and records into ours, and a plan's steps into its requests.

mod cloudflare;
mod desec;
mod digitalocean;
mod gandi;
mod hetzner;
mod pages;
mod powerdns;

use crate::dns::api::Api;
use crate::dns::environment::Environment;
use crate::dns::error::Result;
use crate::dns::profile::Profile;
use crate::dns::settings::Settings;
use crate::dns::update::Provider;

pub const ALL: [(&Profile, Connect); 6] = [
    (&cloudflare::PROFILE, cloudflare::connect),
    (&desec::PROFILE, desec::connect),
    (&digitalocean::PROFILE, digitalocean::connect),
    (&gandi::PROFILE, gandi::connect),
    (&hetzner::PROFILE, hetzner::connect),
    (&powerdns::PROFILE, powerdns::connect),
];

/// Creates a provider's adapter and checks its own settings, without sending anything.
pub type Connect = for<'a> fn(&'a Api<'a>, &Settings, &Environment) -> Result<Box<dyn Provider + 'a>>;
