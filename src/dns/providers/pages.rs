//! Reads lists that come in pages.

use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::records::{Record, Zone};

/// The most pages that are read of one list.
const PAGES_MAX: u32 = 50;

pub struct Page<T> {
    pub items: Vec<T>,
    pub has_more: bool,
}

/// Reads all pages of a list. Pages count from 1.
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

pub fn all_zones(read_page: impl FnMut(u32) -> Result<Page<Zone>>) -> Result<Vec<Zone>> {
    all_pages("zones: set DNS_ZONE", read_page)
}

/// Reads the records of some names. Several names take only one request if the whole zone fits on a page. `read_page`
/// takes the name to filter by.
pub fn read_names(
    names: &[String],
    read_page: impl Fn(Option<&str>, u32) -> Result<Page<Record>>,
) -> Result<Vec<Record>> {
    if names.len() > 1 {
        match read_page(None, 1) {
            Ok(zone) if !zone.has_more => return Ok(zone.items),
            Err(error) if error.kind != ErrorClass::TooLarge => return Err(error),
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
