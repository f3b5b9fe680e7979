//! The commands. Do not edit: this is generated from `commands.md` by
//! `UPDATE=1 cargo test --test docs generated`.

/// One command.
pub struct Help {
    pub name: &'static str,
    pub arguments: &'static str,
    pub summary: &'static str,
    /// The details, including the exit codes.
    pub text: &'static str,
}

pub struct CommandOption {
    pub command: &'static str,
    pub long: &'static str,
    pub short: Option<char>,
    pub has_value: bool,
}

pub const COMMANDS: [Help; 22] = [
    Help {
        name: "run",
        arguments: "[--cron]",
        summary: "run the daemon",
        text: "Runs in the foreground. SIGTERM and SIGINT stop it without leaving the cluster.
If it is back within a few seconds, the other nodes do not mark it as failed.

  --cron  run in the background. Does nothing if picored is already running,
          and replaces a daemon that hangs. For a line in /etc/crontab:
          * * * * * root /usr/local/bin/picored run --cron

Exit codes: 0 stopped, 71 system error, 75 already running, 78 configuration.",
    },
    Help {
        name: "init",
        arguments: "[SITE] [--dns PROVIDER] [--nodes LIST] [...]",
        summary: "print a configuration with a new gossip key",
        text: "SITE is your site's name, or the URL of a page that shows whether it works.
Add its other names, such as the bare domain.

  --dns PROVIDER         cloudflare, desec, digitalocean, gandi, hetzner,
                         powerdns, nsupdate for BIND and Knot, or
                         lexicon:NAME for others, such as lexicon:route53
  --dns-server SERVER    nsupdate: the primary's address; powerdns: its URL
  --zone ZONE            the DNS zone (default: the handler finds it)
  --mail ADDRESS,...     who gets the alerts
  --refuse               a server that answers with errors closes the site's
                         port, for all its sites; needs nftables
  --each                 the names are separate sites, each with its own check
  --nodes NAME=ADDR,...  a name and the public address of each server; write
                         ADDR+ADDR for two, and USER@ADDR to deploy with sudo
  --output FILE          write FILE; if it exists, keep its gossip key

  picored init www.example.com example.com --dns cloudflare \\
      --nodes fra1=203.0.113.10,par1=198.51.100.7 --output picored.json

Without SITE it prints a commented file to edit, and also takes:
  --join ADDR,...        instead of --nodes: only the addresses of all servers
  --node NAME            this node's name (default: the host name)

Exit codes: 0 printed, 64 usage, 71 system error.",
    },
    Help {
        name: "doctor",
        arguments: "[--user NAME] [--json] [--staged] [--listen]",
        summary: "try everything that a failover needs, and change nothing",
        text: "Tests the file, the supervisor, the user's rights, each check, each handler as
a dry run, the witnesses, other servers' ports and sites. It needs no daemon.
A handler of your own is run only if it has \"retest\".

  --user NAME  test as this user (default: the one that picored runs as)
  --json       print one line of JSON for each test, and one at the end
  --staged     for scripts/deploy: prefer FILE.new to each file of secrets,
               and expect all other servers to listen
  --listen     only answer at the gossip port, for the other servers' tests

Exit codes: 0 no test failed, 1 a test failed, 64 usage.",
    },
    Help {
        name: "check-config",
        arguments: "[--show]",
        summary: "check the configuration and list all problems",
        text: "Checks values, file permissions and programs, and prints every problem with its
position. Warns of settings that are valid but probably a mistake.

  --show  print the effective configuration, including defaults

Exit codes: 0 no problem, 78 problems.",
    },
    Help {
        name: "status",
        arguments: "[-v] [--json] [--prometheus]",
        summary: "show the state of this node, its apps and its handlers",
        text: "Works as a Nagios plugin: the first line is the summary. A state marked with !
was forced by `picored app`. RUNNER is the node that currently runs a handler.
In a large setup it lists what is wrong, and counts the rest; -v lists all.

  -v            also show each server and check, counters, failed runs' output
  --json        print one line of JSON
  --prometheus  print this node's figures for node_exporter, and exit with 0

Exit codes: 0 OK; 1 warning (an app is down or in maintenance, a safety rule
blocks a change, a handler fails, a member failed); 2 critical (no quorum, all
local apps are down, a handler keeps failing or gave up); 3 no daemon.",
    },
    Help {
        name: "members",
        arguments: "[--json]",
        summary: "list the members of the cluster",
        text: "This node is marked with *. Members that do not run picored have no version.
(no UDP) means that the member is reachable only by TCP or through other
members; `picored ping` shows details.

Exit codes: 0 shown, 69 no daemon, 71 system error.",
    },
    Help {
        name: "events",
        arguments: "[-f] [-n N] [--json]",
        summary: "show the last 256 events",
        text: "On a terminal, long messages are wrapped. In a pipe, each event is one line.

  -f      keep printing new events until interrupted
  -n N    show only the newest N
  --json  print one line of JSON for each event

Exit codes: 0 shown, 69 no daemon (or it stopped during -f), 71 system error.",
    },
    Help {
        name: "ping",
        arguments: "[NODE] [--json]",
        summary: "test the connection to one member, or to all",
        text: "Pings in three ways: by UDP, through up to three other members (the fastest is
shown), and by TCP (including the time to connect). Without NODE it pings all
members that have not left, four at a time. It waits 3 s for each answer and
2 min in total. The result does not affect a member's state.

  --json  print one line of JSON for each member

Exit codes: 0 all answer by UDP and TCP, 1 at least one does not, 64 usage,
69 no daemon, 71 system error.",
    },
    Help {
        name: "join",
        arguments: "ADDR...",
        summary: "try once to join the nodes at the given addresses",
        text: "ADDR is an address or a host name, with an optional port (default: 7946). You
can give up to 16, and each is tried for 20 s. To make an address permanent,
add it to \"join\" in the configuration.

Exit codes: 0 at least one was joined, 1 none was, 64 usage, 69 no daemon,
71 system error.",
    },
    Help {
        name: "forget",
        arguments: "NODE",
        summary: "remove a member that has failed or left",
        text: "Use it for a server that is gone for good or was renamed, and run it on each
node that has handlers. The server's addresses are withdrawn. If it comes back
to life, it joins again.

Otherwise picored remembers a failed member for \"forget_after\", or for ever if
it is listed in \"members\" or \"join\".

Exit codes: 0 forgotten, 1 refused, 64 usage, 69 no daemon, 71 system error.",
    },
    Help {
        name: "why",
        arguments: "[APP] [--json]",
        summary: "explain why each address is published or not",
        text: "  WANTED     whether the address should be published
  PUBLISHED  whether the handlers have published it, as far as this node knows
  safety     a safety rule that holds back a change
  holds      the answer of `picored holds` on this server
  handler    the node that runs the handler, and what it is waiting for

  --json  print one line of JSON

Exit codes: 0 shown, 1 no such app, 64 usage, 69 no daemon, 71 system error.",
    },
    Help {
        name: "holds",
        arguments: "APP",
        summary: "tell by the exit code whether this server is published",
        text: "Succeeds if this server is published for APP and this node may make changes.
With \"publish_max\": 1, that selects one server for a job in /etc/crontab:
  0 3 * * * root picored holds nightly && /usr/local/bin/backup
APP needs no handler. Only errors, such as an unknown app, are printed.

Exit codes: 0 yes, 1 no or an error, 64 usage.",
    },
    Help {
        name: "app",
        arguments: "APP up|down|auto [--for TIME]",
        summary: "force an app up or down on this node",
        text: "up and down override the checks. auto lets the checks decide again.

  --for TIME  return to auto after TIME: 90s, 15m, 2h, 1d (default: never)

Exit codes: 0 done, 1 refused, 64 usage, 69 no daemon, 71 system error.",
    },
    Help {
        name: "maint",
        arguments: "on|off|run [--app A] [--for T] [...]",
        summary: "take a server out for maintenance, or put it back",
        text: "`maint on` withdraws the server's addresses without an app-down alert, and waits
up to 30 s until they are gone. It is refused if too few other servers are up.
It lasts until it expires, or until you run `maint off` where you started it.

  --app A        only this app (default: all)
  --node N       another node, even a failed one; applies while this node runs
  --for TIME     90s, 15m, 2h, 1d (default: 24h)
  --reason TEXT  shown by `picored status`
  --wait TIME    take turns: wait up to TIME until no other server is out.
                 This maintenance ends by itself after a reboot

`maint run -- COMMAND` takes a turn, leaves DNS, waits for the TTL, runs COMMAND
and returns when the checks pass. After a failure the server stays out.
  --drain TIME   wait this long instead of the TTL
  --reboot       COMMAND reboots; implied if its last word is reboot

Exit codes: 0 done, 1 refused, failed or still published, 64 usage,
69 no daemon, 71 system error, 78 configuration.",
    },
    Help {
        name: "sync",
        arguments: "[HANDLER] [--dry-run] [--force] [--json]",
        summary: "publish the current addresses now",
        text: "Runs the handlers of mode sync or picored1 on this node, without debounce or
backoff. The safety rules still apply. If a new cluster is waiting for a missing
server, this starts the first run without that server.

  --dry-run  only show what would be published, and by which node. Handlers
             that support PICORED_DRY_RUN also show what they would change
  --force    ignore \"max_remove\" once; all other safety rules apply
  --json     print one line of JSON

Exit codes: 0 at least one runs here (with --dry-run: always), 1 refused or
none runs here, 64 usage, 69 no daemon, 71 system error.",
    },
    Help {
        name: "test-handler",
        arguments: "NAME [--send] [--event E] [...]",
        summary: "run a handler as a dry run and show the details",
        text: "Runs the handler with the current addresses and PICORED_DRY_RUN=1. Shows its
environment (with env_file values masked), input, output, exit code and time.
A handler of your own that ignores PICORED_DRY_RUN makes real changes.

  --send     send a real test message through an event handler
  --event E  app-up, app-down, node-failed, ... (default: test)
  --app A    the app (default: the handler's first)
  --node N   the node that the event is about (default: this one)
  --json     print one line of JSON

Exit codes: 0 the handler succeeded, 1 it failed or was refused, 64 usage,
69 no daemon, 71 system error.",
    },
    Help {
        name: "leave",
        arguments: "",
        summary: "withdraw this server's addresses, leave the cluster and stop",
        text: "Returns when the daemon has exited. Disable the cron line or other supervisor
first, or it starts picored again.

Exit codes: 0 left, 1 refused, or left but still published, 69 no daemon,
71 system error.",
    },
    Help {
        name: "stop",
        arguments: "",
        summary: "stop the daemon without leaving the cluster",
        text: "Waits for a running handler to finish or time out, and returns when the daemon
has exited. A daemon that does not answer for 30 s is killed.

Exit codes: 0 stopped, 1 refused, 69 no daemon, 71 system error.",
    },
    Help {
        name: "restart",
        arguments: "",
        summary: "restart the daemon with the program that is now on disk",
        text: "Use it after an upgrade. The process ID and the state are kept, and the other
nodes notice nothing. Waits for a running handler to finish or time out.
It is refused if `picored check-config` finds a problem.

Exit codes: 0 done, 1 refused, 69 no daemon, 71 system error, 78 problems.",
    },
    Help {
        name: "reload",
        arguments: "",
        summary: "reload the configuration (same as SIGHUP)",
        text: "If the file has an error, nothing changes. These keys take effect at once: apps,
handlers, safety, publish, keys, join, members, nodes, allow, forget_after,
tags, log. Other changes are listed and need a restart. A handler runs only if
it is new, its addresses have changed, or it had given up on this node.

Exit codes: 0 done, 1 refused, 69 no daemon, 71 system error.",
    },
    Help {
        name: "log-level",
        arguments: "LEVEL",
        summary: "set the log level until the next restart or reload",
        text: "LEVEL is off, error, warn, info, debug or trace.

Exit codes: 0 done, 64 usage, 69 no daemon, 71 system error.",
    },
    Help {
        name: "keygen",
        arguments: "[--from-raw TEXT]",
        summary: "print a new gossip key",
        text: "  --from-raw TEXT  convert a plain-text key of the original PicoRed
                   (16, 24 or 32 characters)

Exit codes: 0 printed, 1 no random bytes or not a key, 64 usage.",
    },
];

pub const OPTIONS: [CommandOption; 34] = [
    CommandOption { command: "run", long: "cron", short: None, has_value: false },
    CommandOption { command: "init", long: "dns", short: None, has_value: true },
    CommandOption { command: "init", long: "dns-server", short: None, has_value: true },
    CommandOption { command: "init", long: "zone", short: None, has_value: true },
    CommandOption { command: "init", long: "mail", short: None, has_value: true },
    CommandOption { command: "init", long: "refuse", short: None, has_value: false },
    CommandOption { command: "init", long: "each", short: None, has_value: false },
    CommandOption { command: "init", long: "nodes", short: None, has_value: true },
    CommandOption { command: "init", long: "output", short: Some('o'), has_value: true },
    CommandOption { command: "init", long: "join", short: None, has_value: true },
    CommandOption { command: "init", long: "node", short: None, has_value: true },
    CommandOption { command: "doctor", long: "user", short: None, has_value: true },
    CommandOption { command: "doctor", long: "staged", short: None, has_value: false },
    CommandOption { command: "doctor", long: "listen", short: None, has_value: false },
    CommandOption { command: "check-config", long: "show", short: None, has_value: false },
    CommandOption { command: "status", long: "verbose", short: Some('v'), has_value: false },
    CommandOption { command: "status", long: "prometheus", short: None, has_value: false },
    CommandOption { command: "events", long: "follow", short: Some('f'), has_value: false },
    CommandOption { command: "events", long: "lines", short: Some('n'), has_value: true },
    CommandOption { command: "app", long: "for", short: None, has_value: true },
    CommandOption { command: "maint", long: "app", short: None, has_value: true },
    CommandOption { command: "maint", long: "node", short: None, has_value: true },
    CommandOption { command: "maint", long: "for", short: None, has_value: true },
    CommandOption { command: "maint", long: "reason", short: None, has_value: true },
    CommandOption { command: "maint", long: "wait", short: None, has_value: true },
    CommandOption { command: "maint", long: "drain", short: None, has_value: true },
    CommandOption { command: "maint", long: "reboot", short: None, has_value: false },
    CommandOption { command: "sync", long: "dry-run", short: None, has_value: false },
    CommandOption { command: "sync", long: "force", short: None, has_value: false },
    CommandOption { command: "test-handler", long: "send", short: None, has_value: false },
    CommandOption { command: "test-handler", long: "event", short: None, has_value: true },
    CommandOption { command: "test-handler", long: "app", short: None, has_value: true },
    CommandOption { command: "test-handler", long: "node", short: None, has_value: true },
    CommandOption { command: "keygen", long: "from-raw", short: None, has_value: true },
];

pub const WITH_JSON: [&str; 8] =
    ["doctor", "status", "members", "events", "ping", "why", "sync", "test-handler"];

/// The commands that take words.
pub const USAGES: [(&str, &str); 11] = [
    ("init", "SITE --dns PROVIDER --nodes NAME=ADDR,... [--mail ADDRESS]"),
    ("ping", "[NODE] [--json]"),
    ("join", "ADDR..."),
    ("forget", "NODE"),
    ("why", "[APP] [--json]"),
    ("holds", "APP"),
    ("app", "APP up|down|auto [--for TIME]"),
    (
        "maint",
        "on|off|run [COMMAND...] [--app A] [--node N] [--for TIME] [--reason TEXT] [--wait TIME] [--drain TIME] [--reboot]",
    ),
    ("sync", "[HANDLER] [--dry-run] [--force]"),
    ("test-handler", "NAME [--send] [--event E] [--app A] [--node N]"),
    ("log-level", "LEVEL"),
];
