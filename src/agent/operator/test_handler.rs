//! The daemon's part of `test-handler`. It supplies the input, and the command line runs the handler.

use crate::agent::{Agent, event_text};
use crate::control::{TestPlan, TestResult};
use crate::delivery::secrets::file;
use crate::delivery::test_run::Wanted;
use crate::delivery::{Config, Run};
use crate::time::Instant;

impl Agent {
    /// Describes a test run and logs its start. If `program` is given, the handler must run that program.
    pub(crate) fn plan_test(
        &mut self,
        now: Instant,
        wanted: Wanted<'_>,
        program: Option<&str>,
    ) -> Result<TestPlan, String> {
        self.can_start_runs()?;
        if let Some(node) = wanted.node.filter(|node| self.membership.member(node).is_none()) {
            return Err(self.no_such_member(node));
        }
        let name = wanted.handler;
        let jobs = self.status(now, false).handlers;
        if jobs.iter().any(|job| job.name == name && matches!(&*job.phase, "running" | "stuck")) {
            return Err(format!("{name} is running; try again when it has finished"));
        }
        let members: Vec<_> = self.membership.members().collect();
        let world = self.world(now, &members);
        let run = self.delivery.test_run(now, &world, wanted)?;
        if program.is_some() && program != run.argv.first().map(|program| &**program) {
            return Err(format!(
                "the configuration now names another program for {name}: run `picored reload`"
            ));
        }
        let config =
            self.delivery.configs().find(|config| config.name == run.handler).expect("test_run found it");
        let plan = plan_without_secrets(config, &run);
        self.emit(event_text::test_started(now, name));
        Ok(plan)
    }
}

fn plan_without_secrets(config: &Config, run: &Run) -> TestPlan {
    let secrets = file::set(&mut config.secrets.iter().map(|name| &**name));
    let public_env = run.env.iter().filter(|(name, _)| !secrets.contains(&**name));
    TestPlan {
        input: TestResult {
            handler: config.name.to_string(),
            argv: run.argv.iter().map(ToString::to_string).collect(),
            user: run.user.as_deref().map(str::to_owned),
            env: public_env.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            stdin: String::from_utf8_lossy(&run.stdin).into_owned(),
            ..TestResult::default()
        },
        env_file: config.env_file.as_deref().map(str::to_owned),
        timeout_ms: u64::try_from(config.timeout.as_millis()).unwrap_or(u64::MAX),
        mode: config.mode,
        place: config.place,
    }
}
