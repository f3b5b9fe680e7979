//! Keeps a name behind Cloudflare's proxy while its records are replaced.
//!
//! The visitors of a *proxied* name go through Cloudflare's servers. A name is proxied as long as one of its A or AAAA
//! records is (see "Mix proxied and unproxied" in Cloudflare's documentation, dns/proxy-status). So deleting its only
//! proxied record would turn the proxy off, and no later run could tell that it had been on. Therefore a new record of
//! a proxied name is proxied too, and before a proxied record is deleted, the proxy is *passed on* to one that stays.
//!
//! `update.original` has the zone's records as this run first read them, and `update.records` has them with the run's
//! writes applied.

use std::collections::BTreeSet;

use super::json::NewRecord;
use super::{Cloudflare, addresses_of, record_path};
use crate::dns::error::Result;
use crate::dns::http::Method;
use crate::dns::records::Record;
use crate::dns::update::{Provider, Update};

impl Cloudflare<'_> {
    /// Whether `name` was proxied when this run began. If it had no address then, the answer is what `remember_proxy`
    /// noted when its last record was deleted.
    pub(super) fn is_name_proxied(&self, update: &Update<'_>, name: &str) -> bool {
        if addresses_of(name, &update.original).next().is_none() {
            return self.was_proxied(name);
        }
        addresses_of(name, &update.original).any(|record| record.is_proxied)
    }

    /// Makes sure that the deletion of `leaving` will not turn the proxy off. After an error, `leaving` has to stay.
    pub(super) fn keep_proxy_without(&self, update: &mut Update<'_>, leaving: &Record) -> Result<()> {
        // `leaving` is the record as it was when the plan was made. This run may have turned its proxy on since, so
        // look it up again.
        let is_proxied = update.records.iter().any(|known| known.is_same(leaving) && known.is_proxied);
        let is_last = addresses_of(&leaving.name, &update.records).all(|known| known.is_same(leaving));

        if is_last {
            self.remember_proxy(&leaving.name, is_proxied);
        } else if is_proxied {
            self.pass_proxy_on(update, leaving)?;
        }
        Ok(())
    }

    /// Chooses a successor among the name's other records, and turns its proxy on if it is off.
    fn pass_proxy_on(&self, update: &mut Update<'_>, leaving: &Record) -> Result<()> {
        let name = &leaving.name;
        // `is_disturbed` means that a write has found the zone different from what this run assumed. Someone else may
        // have added the record that this run wanted to add, and without the proxy. So the records are read again.
        let records = if update.is_disturbed {
            self.read(update.zone, core::slice::from_ref(name))?
        } else {
            update.records.clone()
        };

        // Prefer a record whose address is wanted, and then one that is proxied already. Any other record may be about
        // to be deleted by another handler, which manages the other type (A or AAAA).
        let others = addresses_of(name, &records).filter(|other| !other.is_same(leaving));
        let successor = others.max_by_key(|other| (update.task.wanted.has(other), has_proxy(other)));
        let Some(successor) = successor.filter(|successor| !has_proxy(successor)) else { return Ok(()) };
        let Some(address) = successor.address() else { return Ok(()) };

        let path = record_path(update.zone, successor);
        self.send(Method::Patch, &path, &NewRecord::proxied(name, address)).map_err(|mut error| {
            error.message += &format!("; {name} keeps its old record until {address} is proxied");
            error
        })?;

        for record in update.records.iter_mut().filter(|record| record.is_same(successor)) {
            record.is_proxied = true;
        }
        update.task.report.note(&format!("{name} is proxied, so the record of {address} now is too"));
        Ok(())
    }

    /// Remembers whether a name was proxied. Cloudflare forgets that when the name's last record is deleted, as happens
    /// with `DNS_ALLOW_EMPTY`.
    fn remember_proxy(&self, name: &str, is_proxied: bool) {
        self.api.account.proxied_names.with(|names: &mut BTreeSet<String>| {
            if is_proxied { names.insert(name.into()) } else { names.remove(name) }
        });
    }

    fn was_proxied(&self, name: &str) -> bool {
        self.api.account.proxied_names.with(|names: &mut BTreeSet<String>| names.contains(name))
    }
}

/// Whether a record of a proxied name is proxied. One without an id has been added by this run, and so with the proxy.
fn has_proxy(record: &Record) -> bool {
    record.is_proxied || record.id.is_empty()
}
