//! The lines that `doctor` prints. Each is printed at once, because a test may take seconds.

use serde::{Deserialize, Serialize};

use crate::control::Word;
use crate::driver::os::console::{has_colour, print};
use crate::driver::os::exit;
use crate::encoding::json;
use crate::encoding::names::names;
use crate::text::{passwords, visible};
use crate::tools::commands::screen::padded;
use crate::tools::commands::table::Tone;
use crate::tools::web::CheckupReport;

/// After this many failures, no further checks and dry runs are tried. With many sites, each could cost a timeout.
pub const FAILURES_MAX: usize = 8;

/// Prints the results of `doctor`, and counts the failures.
pub struct DoctorReport {
    /// Whether each line is printed as JSON.
    pub json: bool,
    pub failures: usize,
    /// The number of dry runs that a provider's rate limit has postponed.
    pub untested: usize,
    /// The test that the next lines are about.
    pub test: Test,
    /// The app, handler or server that the next lines are about, or empty.
    pub name: String,
}

names! {
    /// What a line is about. Its name is printed in the second column.
    pub enum Test {
        /// The cron line or the service that starts picored.
        Supervisor = "supervisor",
        /// The daemon's user, and its rights.
        User = "user",
        /// The configuration file.
        File = "file",
        /// This server's own addresses.
        Address = "address",
        Check = "check",
        /// What a passing check may hide, such as a cache.
        Page = "page",
        /// Whether a new server may be published for the first time. The set-up adds these findings.
        Newcomer = "newcomer",
        /// The site's other DNS names, at this web server.
        Name = "name",
        Handler = "handler",
        /// The DNS provider's rate limits.
        Limit = "limit",
        Witness = "witness",
        /// Another server's gossip port.
        Port = "port",
        /// Another server's web port.
        Verify = "verify",
        /// Another server's version of picored.
        Version = "version",
        /// The relay, which lets any server renew a certificate.
        Renewal = "renewal",
        HandOver = "hand-over",
        /// The standby's copy of the data.
        Copy = "copy",
        /// Safeguards that the file leaves switched off.
        Protection = "protection",
    }
}

names! {
    /// The result of one test. Only `Fail` makes `doctor` fail.
    pub enum DoctorVerdict {
        Ok = "ok",
        Note = "note",
        Fail = "fail",
    }
}

/// One line of `--json`, which `install` and `scripts/deploy` read. picored(8) explains the fields.
#[derive(Clone, Serialize, Deserialize)]
pub struct DoctorFinding {
    pub verdict: DoctorVerdict,
    pub test: Word<Test>,
    pub name: String,
    /// The app for which a handler's dry run was made, if the text is that run's result. Otherwise it is empty.
    pub app: String,
    pub text: String,
    /// What the operator should do about a failure, or empty.
    pub advice: String,
}

impl DoctorFinding {
    pub fn new(verdict: DoctorVerdict, test: Test, name: &str, text: &str, advice: &str) -> Self {
        Self {
            verdict,
            test: test.into(),
            name: name.into(),
            app: String::new(),
            text: text.into(),
            advice: advice.into(),
        }
    }
}

/// The last line of `--json`.
#[derive(Serialize)]
struct Summary {
    failed: usize,
    text: String,
}

impl DoctorReport {
    pub fn new(json: bool) -> Self {
        Self { json, failures: 0, untested: 0, test: Test::Supervisor, name: String::new() }
    }

    /// Sets the test that the next lines are about. `name` is that of the app, handler or server, or empty.
    pub fn begin(&mut self, test: Test, name: &str) {
        self.test = test;
        self.name = visible(name).into();
    }

    pub fn ok(&self, text: &str) {
        self.print(DoctorVerdict::Ok, "", text, "");
    }

    /// Prints what a handler's dry run would change for `app`.
    pub fn plan(&self, app: &str, said: &str) {
        self.print(DoctorVerdict::Ok, app, &format!("for {app}: {said}"), "");
    }

    /// Notes that a handler's dry run for `app` was postponed by a rate limit.
    pub fn untested(&mut self, app: &str, said: &str) {
        self.untested += 1;
        self.print(DoctorVerdict::Note, app, &format!("for {app}: {said}"), "");
    }

    /// Prints something that could not be tested, or that may be a mistake.
    pub fn note(&self, text: &str) {
        self.print(DoctorVerdict::Note, "", text, "");
    }

    /// Prints and counts a failure. `advice` is empty if `text` already says what to do.
    pub fn fail(&mut self, text: &str, advice: &str) {
        self.failures += 1;
        self.print(DoctorVerdict::Fail, "", text, advice);
    }

    /// Prints the last line, and returns the exit code.
    pub fn finish(self) -> u8 {
        let failed = self.failures;
        let mut text: String = match failed {
            0 => "no test failed".into(),
            1 => "1 test failed".into(),
            FAILURES_MAX.. => format!("{failed} tests failed; any further checks and handlers were left out"),
            _ => format!("{failed} tests failed"),
        };
        if self.untested > 0 {
            text += &format!(
                "; handlers not tested yet: {}. `picored test-handler NAME` tests one at once",
                self.untested
            );
        }
        let line = if self.json { json::text(&Summary { failed, text }) } else { text };
        print(&(line + "\n"));
        exit::done_if(failed == 0)
    }

    /// Prints one result, with its advice on a second line. `app` is only for the field of that name in the JSON.
    fn print(&self, verdict: DoctorVerdict, app: &str, text: &str, advice: &str) {
        let [text, advice] = &[text, advice].map(|text| visible(&passwords::hidden(text)).into_owned());
        if self.json {
            let line = DoctorFinding {
                app: app.into(),
                ..DoctorFinding::new(verdict, self.test, &self.name, text, advice)
            };
            print(&(json::text(&line) + "\n"));
            return;
        }
        let (tone, word) = match verdict {
            DoctorVerdict::Ok => (Tone::Good, "ok"),
            DoctorVerdict::Note => (Tone::Warning, "note"),
            DoctorVerdict::Fail => (Tone::Bad, "FAIL"),
        };
        let row = |word, what: &str, text| {
            print(&format!("{}  {}  {text}\n", tone.paint(&padded(word, 4), has_colour()), padded(what, 12)))
        };
        row(word, &format!("{} {}", self.test, self.name), text);
        if !advice.is_empty() {
            row("", "", advice);
        }
    }
}

/// Lets the tests of the relay and the hand-over, which are in `tools/web/`, print their results here.
impl CheckupReport for DoctorReport {
    fn begin_relay(&mut self, server: &str) {
        self.begin(Test::Renewal, server);
    }

    fn begin_hand_over(&mut self, app: &str) {
        self.begin(Test::HandOver, app);
    }

    fn ok(&mut self, text: &str) {
        Self::ok(self, text);
    }

    fn note(&mut self, text: &str) {
        Self::note(self, text);
    }

    fn fail(&mut self, text: &str, advice: &str) {
        Self::fail(self, text, advice);
    }
}
