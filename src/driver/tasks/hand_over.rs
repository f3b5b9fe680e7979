//! Runs the children that test the hand-over and write its marks.

use super::disk_jobs::DiskResult;
use crate::agent::{HandOverJob, LogEvent};
use crate::check::attempt::Exit;
use crate::driver::children::{DiskJob, Job};
use crate::driver::{Driver, log};
use crate::time::Instant;

impl Driver {
    pub fn start_hand_over(&mut self, now: Instant, job: HandOverJob, input: String) {
        let child = Job::hand_over(job, &self.reader.path, input);
        if let Err(why) = self.start_disk_job(now, DiskJob::HandOver(job), child) {
            self.hand_over_ended(now, job, Err(why));
        }
    }

    pub fn hand_over_ended(&mut self, now: Instant, job: HandOverJob, result: DiskResult<'_>) {
        let output = result.and_then(|(exit, output)| {
            let text = String::from_utf8_lossy(output);
            if *exit == Exit::Code(0) { Ok(text) } else { Err(format!("{exit}: {}", text.trim())) }
        });

        if let Err(why) = &output {
            log::warn(LogEvent::ChildFailed, &format!("the marks for the hand-over are not current: {why}"));
        }
        self.agent.handle_hand_over(now, job, output.as_deref().ok());
    }
}
