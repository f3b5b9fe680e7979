//! Tests how the arguments are parsed.

use super::*;
use crate::control::{ForceTo, Switch};
use crate::tools::setup::InitOptions;

fn parsed(line: &str) -> Result<Invocation, String> {
    parse(lexopt::Parser::from_args(line.split_whitespace()))
}

fn action_of(line: &str) -> Action {
    parsed(line).unwrap().action
}

fn asked(line: &str) -> Command {
    let Action::Command(command) = action_of(line) else { panic!("{line} is no command") };
    *command
}

#[test]
fn options_may_stand_before_and_after_the_command() {
    let status = Command::Ask(Request::Status { verbose: true });
    for line in ["status -v --json -c x", "-c x status --json -v", "--json -v -cx status --verbose"] {
        let options = parsed(line).unwrap().options;
        assert_eq!((&asked(line), options.json), (&status, true), "{line}");
        assert_eq!(options.config, PathBuf::from("x"));
    }
    assert_eq!(parsed("status").unwrap().options.config, PathBuf::from(CONFIG_DEFAULT));
}

#[test]
fn every_command_is_understood() {
    assert_eq!(asked("run --cron"), Command::Cron);
    assert_eq!(action_of("run"), Action::Daemon);
    assert_eq!(asked("events -f -n 5"), Command::Ask(Request::Events { n: Some(5), follow: true }));
    let join = vec!["a".to_owned(), "b".into(), "c".into()];
    assert_eq!(
        asked("init --node n --join a,b --join c"),
        Command::Init(InitOptions { node: Some("n".into()), join, ..InitOptions::default() })
    );
    assert_eq!(
        asked("app web down --for 15m"),
        Command::Ask(Request::App { app: "web".into(), to: ForceTo::Down, for_secs: Some(900), by: None })
    );
    assert_eq!(asked("keygen --from-raw 0123"), Command::Keygen { from_raw: Some("0123".into()) });
    assert_eq!(asked("ping"), Command::Ask(Request::PingMembers { node: None }));
    assert_eq!(asked("ping par1 --json"), Command::Ask(Request::PingMembers { node: Some("par1".into()) }));
    assert_eq!(
        asked("maint on --app web --node par1 --for 2h --reason disk"),
        Command::Ask(Request::Maint {
            to: Switch::On,
            exact: false,
            app: Some("web".into()),
            node: Some("par1".into()),
            for_secs: Some(7_200),
            reason: Some("disk".into()),
            by: None
        })
    );
    assert_eq!(asked("why web --json"), Command::Ask(Request::Why { app: Some("web".into()) }));
    assert_eq!(
        asked("sync --dry-run"),
        Command::Ask(Request::Sync { handler: None, dry_run: true, force: false })
    );
    assert_eq!(
        asked("sync dns --force --json"),
        Command::Ask(Request::Sync { handler: Some("dns".into()), dry_run: false, force: true })
    );
    assert_eq!(
        asked("test-handler mail --event node-failed --node par1"),
        Command::Ask(Request::TestHandler {
            send: false,
            handler: "mail".into(),
            program: None,
            event: Some("node-failed".into()),
            app: None,
            node: Some("par1".into())
        })
    );
    assert_eq!(asked("log-level debug"), Command::Ask(Request::LogLevel { level: "debug".into() }));
    assert_eq!(asked("forget par1"), Command::Ask(Request::Forget { node: "par1".into() }));
    let targets = vec!["198.51.100.7:7946".into(), "par1.example.net:7947".into()];
    assert_eq!(asked("join 198.51.100.7 par1.example.net:7947"), Command::Ask(Request::Join { targets }));
    assert_eq!(action_of("--version"), Action::Version);
    assert_eq!(action_of("events --help"), Action::Help(Some("events")));
    assert_eq!(action_of("help stop"), Action::Help(Some("stop")));
    assert_eq!(action_of("-h"), Action::Help(None));
    for command in usage::commands() {
        let words = match command.name {
            "app" => "app web up",
            "maint" => "maint off",
            "holds" => "holds web",
            "promote" => "promote web",
            "test-handler" => "test-handler dns",
            "log-level" => "log-level info",
            "join" => "join par1 [2001:db8::7]:7947",
            "forget" => "forget par1",
            other => other,
        };
        assert!(parsed(words).is_ok(), "{words}");
    }
}

#[test]
fn a_usage_error_includes_advice() {
    let error = |line: &str| parsed(line).unwrap_err();
    assert!(error("").contains("--help"));
    assert!(error("staus").contains("did you mean status?"));
    assert!(error("maint").starts_with("usage: "));
    assert!(error("maint sideways").starts_with("usage: "));
    assert!(error("maint off --for 1h").contains("cannot be used with off"));
    assert!(error("maint off --wait 1h").contains("cannot be used with off"));
    assert!(error("maint on --wait 1h --node par1").contains("run the command on that server"));
    assert!(error("maint on --wait 0").contains("--wait: must be from 1 s"));
    assert!(error("maint on --for soon").contains("15m"));
    assert!(error("why a b").starts_with("usage: "));
    assert!(error("sync a b").starts_with("usage: "));
    assert!(error("test-handler").starts_with("usage: "));
    assert!(error("test-handler a --event x").contains("node-failed"));
    assert!(error("log-level loud").contains("off, error, warn"));
    assert!(error("restart now").contains("restart takes no now"));
    assert!(error("maint on --json").contains("--json is for"));
    assert!(error("xyzzy").contains("--help"));
    assert!(error("help staus").contains("did you mean status?"));
    assert!(error("status --cron").contains("--cron"));
    assert!(error("--cron status").contains("status has no option --cron"));
    assert!(error("stop now").contains("stop takes no now"));
    assert!(error("ping a b").starts_with("usage: "));
    assert!(error("join").starts_with("usage: "));
    assert!(error("join 10.0.0.256").contains("not an IP address"));
    assert!(error(&format!("join{}", " a".repeat(17))).contains("at most 16"));
    assert!(error("join a --json").contains("--json is for"));
    assert!(error("forget").starts_with("usage: "));
    assert!(error("forget a b").starts_with("usage: "));
    assert!(error("app web").starts_with("usage: "));
    assert!(error("app web sideways").contains("up, down or auto"));
    assert!(error("app web up --for soon").contains("15m"));
    assert!(error("app web up --for 0").contains("from 1 s"));
    assert!(error("app web auto --for 1h").contains("auto"));
    assert!(error("events -n many").contains("not a number"));
    assert!(error("stop --json").contains("--json is for"));
    assert!(error("-c").contains("--help"));
}

#[test]
fn the_daemons_short_way_agrees_with_the_parser() {
    for words in [
        "run",
        "-c /a run --socket=/b",
        "run --config=/a",
        "run --cron",
        "run run",
        "run -h",
        "-c run",
        "stop",
    ] {
        let full = parsed(words).ok().filter(|invocation| invocation.action == Action::Daemon);
        assert_eq!(
            of_daemon(lexopt::Parser::from_args(words.split(' '))),
            full.map(|invocation| (invocation.options.config, invocation.options.socket)),
            "{words}"
        );
    }
}
