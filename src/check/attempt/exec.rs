//! Turns the exit status and the output of a check's program into an outcome. Exit 0 passes, as with Nagios plugins.

use core::fmt;

use super::outcome::{Outcome, clean};
use super::target::ExecTarget;
use crate::text::passwords;

/// How a child ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    Code(i32),
    Signal(i32),
    /// The child could not be started, for this reason.
    NotStarted(Box<str>),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit {code}"),
            Self::Signal(signal) => write!(f, "signal {signal}"),
            Self::NotStarted(why) => write!(f, "not started: {why}"),
        }
    }
}

/// The exit code of the trampoline (`picored __exec`) when it lacks the resources to start a check's program. The
/// check's program could exit with the same code, so the code only counts if the output also begins with `picored: `.
pub const EXIT_NO_RESOURCES: u8 = 117;

/// Returns the outcome of an exec check that ended in time. `output` is the start of its output. Nagios
/// plugins work unchanged.
pub fn exec_outcome(target: &ExecTarget, exit: &Exit, output: &[u8]) -> Outcome {
    // Nagios performance data follows a `|`. It must not end up in the output of `status`.
    let printed = String::from_utf8_lossy(output.split(|&byte| byte == b'|').next().unwrap_or_default());
    let printed = clean(passwords::hidden(&printed).as_bytes());
    let with_output = |text: String| match printed.is_empty() {
        true => text.into_boxed_str(),
        false => format!("{text}: {printed}").into_boxed_str(),
    };
    match exit {
        Exit::Code(0) if printed.is_empty() => Outcome::Pass("exit 0".into()),
        Exit::Code(0) => Outcome::Pass(printed.into()),
        // Exit 1 is a Nagios plugin's warning, which passes if the check sets `warn_ok`.
        Exit::Code(1) if target.warn_ok => Outcome::Pass(with_output("exit 1".into())),
        Exit::Code(code) if *code == i32::from(EXIT_NO_RESOURCES) && printed.starts_with("picored: ") => {
            Outcome::NoResources(printed.into())
        }
        Exit::Code(code) => Outcome::Fail(with_output(format!("exit {code}"))),
        Exit::Signal(signal) => Outcome::Fail(with_output(format!("killed by signal {signal}"))),
        Exit::NotStarted(why) => {
            let program = target.argv.first().map_or("", |program| program);
            Outcome::NoResources(format!("cannot run {program}: {why}").into())
        }
    }
}
