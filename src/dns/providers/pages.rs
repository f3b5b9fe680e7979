//! Reads the lists of zones and of records that a provider's API returns in pages.

use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::records::{Record, Zone};

/// The most pages that are read of one list.
const PAGES_MAX: u32 = 50;

/// One page of a list.
pub struct Page<T> {
    pub items: Vec<T>,
    /// Whether another page follows.
    pub has_more: bool,
}

/// Reads all pages of a list. `read_page` takes the page's number, from 1. `what` ends the error about too many pages.
pub fn all_pages<T>(what: &str, mut read_page: impl FnMut(u32) -> Result<Page<T>>) -> Result<Vec<T>> {
    let mut all = Vec::new();
    for number in 1..=PAGES_MAX {
        let page = read_page(number)?;
        all.extend(page.items);
        if !page.has_more {
            return Ok(all);
        }
    }
    Err(Error::refused(format!("there are more than {PAGES_MAX} pages of {what}")))
}

/// Reads all pages of the list of zones. If there are too many, the error advises to set `DNS_ZONE`.
pub fn all_zones(read_page: impl FnMut(u32) -> Result<Page<Zone>>) -> Result<Vec<Zone>> {
    all_pages("zones: set DNS_ZONE", read_page)
}

/// Reads the records of `names`. The result may include other records of the zone.
///
/// `read_page` takes a name, or `None` for the whole zone, and the number of a page.
pub fn read_names(
    names: &[String],
    read_page: impl Fn(Option<&str>, u32) -> Result<Page<Record>>,
) -> Result<Vec<Record>> {
    // If the whole zone fits on one page, one request is enough for all names.
    if names.len() > 1 {
        match read_page(None, 1) {
            Ok(zone) if !zone.has_more => return Ok(zone.items),
            Err(error) if error.kind != ErrorClass::TooLarge => return Err(error),
            // The zone has further pages, or its first page is too large to read. Ask for each name instead.
            _ => {}
        }
    }

    let mut records = Vec::new();
    for name in names {
        let found = all_pages(&format!("records for {name}"), |number| read_page(Some(name), number))?;
        records.extend(found.into_iter().filter(|record| record.name == *name));
    }
    Ok(records)
}
