//! Lets the databases' scheduled jobs follow the role. Only MariaDB and MySQL have such jobs, their events.

use super::record::CopyRecord;
use super::site::StandbyApp;

/// On a promoted primary: starts the jobs that the former primary ran. It is repeated, because a database server that restarts
/// may not run its scheduler.
pub fn start(site: &StandbyApp<'_>) -> Result<(), String> {
    let record = CopyRecord::read(site)?;
    for (entry, data) in site.parts() {
        if let Some(has_scheduler) = record.parts.get(entry).and_then(|loaded| loaded.applied.scheduler) {
            site.database(data)?.start_jobs(has_scheduler)?;
        }
    }
    Ok(())
}

/// Like [`start`], for a caller that has other work to do. The next call tries again.
pub fn keep_running(site: &StandbyApp<'_>) {
    let _ = start(site);
}

/// On a primary that has resigned. If this fails, the first copy from the new primary stops the jobs.
pub fn stop(site: &StandbyApp<'_>) {
    for database in site.parts().into_iter().filter_map(|(_, data)| site.database(data).ok()) {
        let _ = database.stop_jobs();
    }
}
