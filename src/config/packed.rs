//! The packed form of a checked configuration. A new setting needs its field in one of these lists.
//!
//! A child parses the file, and passes the result to the daemon in this binary form, which only the same build can read.
//! The macro writes the code for both directions from the names of the fields and variants.

use log::LevelFilter;

use super::{Config, Log, Problem, Server};
use crate::check::attempt::{Body, ExecTarget, Extras, HttpTarget, Target, Tls};
use crate::encoding::packed::packed;
use crate::history::Page;
use crate::safety::outside::Outside;
use crate::safety::ranking::publish_limit::PublishLimit;
use crate::{agent, check, delivery, membership, safety};

packed! {
    struct Config { bind, advertise, control, state, log, profile, agent, notes, programs, unlisted, servers, host }
    struct Log { level, file, max_size }
    enum LevelFilter { Off, Error, Warn, Info, Debug, Trace }
    struct Problem { line, column, path, text, count }
    struct Server { name, gossip, apps, addrs, host, is_listed, is_absent }

    struct agent::Config {
        membership, apps, handlers, safety, publish, tags, keys_file, status_page, setup, changing_address,
    }
    struct agent::AppConfig { check, policy, publish }
    struct Page { folder, names_apps, names_servers }

    struct membership::Config {
        node, cluster, advertise, label, keys, delegate_versions, timing, join, members, allow, forget_after,
    }
    struct membership::Timing {
        probe_interval, probe_timeout, gossip_interval, gossip_nodes, suspicion_mult, indirect_checks,
        retransmit_mult, push_pull_interval, gossip_to_the_dead, tcp_timeout, reclaim_after,
    }
    enum membership::Target { Addr(addr), Name { host, port } }
    struct membership::Cidr { addr, prefix }

    struct check::Config {
        name, checks, always_up, grace, hold_up, removes_flaky, keeps_overloaded, names, version,
    }
    struct check::names::Config { published, untested }
    struct check::CheckConfig { target, interval, fastinter, listener, timeout, rise, fall, confirms_fall }
    enum Target { Tcp(addr), Localhost(port), Unix(path), Http(request), Exec(program) }
    struct HttpTarget { addr, is_localhost, is_published, is_redirected, host, path, status, body, extras, tls }
    enum Body { Any, Contains(text), Equals(text), Whole, Version }
    struct Extras { headers, proxy_protocol, is_post }
    struct Tls { ca_file, client_cert, any_certificate, credentials, is_probe, is_handshake_only }
    struct ExecTarget { argv, warn_ok }

    struct safety::Config {
        quorum, witness, witness_min, half_delay, pair_deadtime, has_nodes, minority_delay, on_no_quorum,
        node_down_after, deadtime, settle, max_remove, retired, without, is_pool, minority_repairs,
    }
    struct safety::AppPolicy { min_up, all_down, verify, hold_up, outside, publish_limit }
    enum safety::MinUp { Count(count), Percent(percent) }
    enum safety::AllDown { Best, Keep, All, Empty, Fallback(addrs) }
    enum safety::Verify { Tcp { port }, Http { port, host, path, status, body, extras, tls } }
    struct Outside { interval, removes, is_auto }
    struct PublishLimit { publish_max, prefer, standby, copy, copy_retention, role_command }

    struct delivery::Config {
        name, run, mode, apps, place, events, member_events, timeout, debounce, removal_debounce, min_interval,
        spacing, parallel, resync, later_half_resync, remind, group, after, retest, env, own_env, secrets,
        env_file, user,
    }
    enum delivery::Place { One, OnePerSide, SelfOnly, All }
}
