//! The marks for addresses that a stranger may have by now. The daemon's child `web-files` sets them.
//!
//! picored's files for the web server may still have the address of a server that has moved or died, because an update needs
//! root and a reload. These marks need neither. While `apps/.absent/ADDRESS` exists, the relay asks no token of that address,
//! and the web server accepts no visitor's address from it.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::io;

use super::setting::MarkFolder;
use crate::tools::web::facts::plan::HandOverPlan;

/// The folder in `apps/` with these marks.
pub const ABSENT_FOLDER: &str = ".absent";

/// Marks the plan's unfixed addresses, except the `present` ones.
pub fn write_absent(plan: &HandOverPlan, present: &BTreeSet<IpAddr>) -> io::Result<()> {
    let folder = MarkFolder {
        name: ABSENT_FOLDER,
        possible: plan.unfixed.iter().map(IpAddr::to_string).collect(),
        wanted: plan.unfixed.difference(present).map(IpAddr::to_string).collect(),
    };
    let _ = folder.write_to_memory(plan);
    folder.put_into_effect(plan)
}

/// The addresses that are marked now.
pub fn marked_absent(plan: &HandOverPlan) -> BTreeSet<IpAddr> {
    let folder = plan.marks.join("apps").join(ABSENT_FOLDER);
    plan.unfixed.iter().copied().filter(|addr| folder.join(addr.to_string()).is_file()).collect()
}
