//! `test-handler`: makes a dry run, and shows the operator its input and output without secrets.

use crate::agent::logging::{Outbox, run_text};
use crate::agent::{ClientId, Facts};
use crate::check::attempt::Exit;
use crate::control::{TestResult, reply_line};
use crate::delivery::inputs::env_file;
use crate::delivery::test_run::TestRequest;
use crate::delivery::{Delivery, Run, RunId};
use crate::text::passwords::{MASK, hidden, hidden_arguments, is_secret};
use crate::time::Instant;

/// The test that is under way, and the part of its result that is already known.
pub struct HandlerTest {
    pub id: RunId,
    client: ClientId,
    result: TestResult,
}

impl HandlerTest {
    pub fn start(now: Instant, client: ClientId, run: Run, delivery: &mut Delivery) -> Result<Self, String> {
        let result = describe(delivery, &run);
        match delivery.start_test(now, run) {
            Some(id) => Ok(Self { id, client, result }),
            None => Err(format!("{} is running; try again when it has finished", result.handler)),
        }
    }

    /// Takes the end of the test's run, and sends the result to the client.
    pub fn end(self, now: Instant, exit: &Exit, output: &[u8], delivery: &mut Delivery, outbox: &mut Outbox) {
        let Some(end) = delivery.end_test(self.id, exit, output) else { return };
        outbox.emit(run_text::test_ended(now, &self.result.handler, exit));
        let result = TestResult {
            output: end.output,
            exit: exit.to_string(),
            succeeded: end.ok,
            // What this exit would mean for a real run.
            meaning: end.consequence.into(),
            took_ms: u64::try_from(now.since(end.started).as_millis()).unwrap_or(u64::MAX),
            ..self.result
        };
        outbox.reply(self.client, reply_line(&result));
    }
}

/// Builds the dry run, unless another is `running`. If the client names the `program` that it expects, the test is refused
/// unless the handler runs that program. They differ if the configuration file was edited and not reloaded.
pub fn prepare(
    now: Instant,
    facts: &Facts,
    running: Option<&HandlerTest>,
    test: TestRequest<'_>,
    program: Option<&str>,
) -> Result<Run, String> {
    if let Some(node) = test.node.filter(|node| facts.membership.member(node).is_none()) {
        return Err(facts.no_such_member(node));
    }
    if let Some(HandlerTest { result, .. }) = running {
        let name = &result.handler;
        return Err(format!("{name} is already being tested; try again when that has finished"));
    }
    let (name, members) = (test.handler, Vec::from_iter(facts.membership.members()));
    let run = facts.delivery.test_run(now, &facts.world(now, &members), test)?;
    if program.is_some() && program != run.argv.first().map(|program| &**program) {
        return Err(format!("the configuration now names another program for {name}: run `picored reload`"));
    }
    Ok(run)
}

/// The run's input as the operator sees it, with the secrets masked.
fn describe(delivery: &Delivery, run: &Run) -> TestResult {
    // The names of the variables that come from the handler's secrets file.
    let configs = delivery.configs().filter(|config| config.name == run.handler);
    let secrets = env_file::set(&mut configs.flat_map(|config| &config.secrets).map(|name| &**name));
    let shown = |name: &str, value: &str| match secrets.contains(name) || is_secret(name) {
        true => MASK.to_owned(),
        false => hidden(value),
    };
    TestResult {
        handler: run.handler.to_string(),
        argv: hidden_arguments(&run.argv),
        user: run.user.as_deref().map(str::to_owned),
        env: run.env.iter().map(|(name, value)| (name.to_string(), shown(name, value))).collect(),
        stdin: String::from_utf8_lossy(&run.stdin).into_owned(),
        ..TestResult::default()
    }
}
