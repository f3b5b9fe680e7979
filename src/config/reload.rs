//! Compares the running configuration with a reloaded one.
//!
//! A change falls into one of three groups. Most take effect at once. Some, such as the addresses of the sockets, need
//! a restart. The third group affects this node's tags, and takes effect at once only if the new tags fit into their
//! size limit.
//!
//! Even a valid file can fail that test. The cluster's name is a tag too, and keeps its old value until a restart. If
//! the new file has a shorter name and more tags, those may not fit beside the old name.

use super::key::Key;
use super::schema::top;
use super::{Config, Problem, metadata};
use crate::agent::reload::Reload;
use crate::membership::{Changeable, Timing};
use crate::safety;

impl Config {
    /// Adopts the settings that can change at run time and returns them for the agent. The others keep their
    /// old values, so each reload reports them until a restart.
    pub fn reload(&mut self, new: Self) -> Reload {
        // Sort the changed keys into the three groups.
        let mut at_restart = changes_needing_restart(self, &new);
        let tag_changes = changes_affecting_tags(self, &new);
        let fits = self.new_tags_fit(&new);
        let running = &mut self.agent;
        let reloaded = new.agent;
        // `Changeable` has those settings of the gossip that a reload can change.
        let membership = Changeable::of(&reloaded.membership);
        let old_membership = &mut running.membership;
        let compared = [
            (&top::JOIN.key, old_membership.join != membership.join),
            (&top::MEMBERS.key, old_membership.members != membership.members),
            (&top::ALLOW.key, old_membership.allow != membership.allow),
            (&top::FORGET_AFTER.key, old_membership.forget_after != membership.forget_after),
            (&top::POOL.key, running.safety.is_pool != reloaded.safety.is_pool),
            (
                &top::SAFETY.key,
                running.safety
                    != safety::Config { is_pool: running.safety.is_pool, ..reloaded.safety.clone() },
            ),
            (&top::STATUS_PAGE.key, running.status_page != reloaded.status_page),
            (&top::LOG.key, self.log != new.log),
        ];
        let mut changed = differing(&compared);
        // Adopt the settings that affect the tags, or leave them for a restart.
        if fits {
            changed.extend(tag_changes);
            running.tags = reloaded.tags;
            running.publish = reloaded.publish;
            running.changing_address = reloaded.changing_address;
            running.apps = reloaded.apps;
            running.handlers = reloaded.handlers;
            running.setup = reloaded.setup;
        } else {
            at_restart.extend(tag_changes);
        }
        // Adopt the settings that always take effect at once.
        running.safety = reloaded.safety;
        running.status_page = reloaded.status_page;
        old_membership.join.clone_from(&membership.join);
        old_membership.members.clone_from(&membership.members);
        old_membership.allow.clone_from(&membership.allow);
        old_membership.forget_after = membership.forget_after;
        self.log = new.log;

        let old_notes = core::mem::replace(&mut self.notes, new.notes);
        // Report only the warnings that the old file did not have. Their position is ignored, because lines may have
        // moved.
        let is_new =
            |note: &&Problem| old_notes.iter().all(|old| (&old.path, &old.text) != (&note.path, &note.text));
        let notes =
            self.notes.iter().filter(is_new).map(|note| note.to_string().trim_start().to_owned()).collect();
        Reload {
            membership,
            keys: reloaded.membership.keys,
            keys_file: reloaded.keys_file,
            tags: running.tags.clone(),
            publish: running.publish.clone(),
            changing_address: running.changing_address,
            apps: running.apps.clone(),
            handlers: running.handlers.clone(),
            safety: running.safety.clone(),
            status_page: running.status_page.clone(),
            setup: running.setup,
            log_level: self.log.level,
            changed,
            at_restart,
            notes,
        }
    }

    /// Whether the new tags fit together with the old cluster name, which stays until a restart.
    fn new_tags_fit(&self, new: &Self) -> bool {
        let mut agent = new.agent.clone();
        agent.membership.cluster.clone_from(&self.agent.membership.cluster);
        metadata::problem(&agent).is_none()
    }
}

/// Returns the changed keys that affect this node's tags.
fn changes_affecting_tags(running: &Config, reloaded: &Config) -> Vec<String> {
    let (agent, new) = (&running.agent, &reloaded.agent);
    let compared =
        [(&top::TAGS.key, agent.tags != new.tags), (&top::PUBLISH.key, agent.publish != new.publish)];
    let mut names = differing(&compared);
    names.extend(changed_entries(top::APPS.name(), &agent.apps, &new.apps, |app| &app.check.name));
    names.extend(changed_entries(top::HANDLERS.name(), &agent.handlers, &new.handlers, |handler| {
        &handler.name
    }));
    names
}

/// Returns the changed keys that need a restart.
fn changes_needing_restart(running: &Config, reloaded: &Config) -> Vec<String> {
    let (agent, new) = (&running.agent, &reloaded.agent);
    let (member, new_member) = (&agent.membership, &new.membership);
    let bind_differs = running.bind != reloaded.bind;
    let compared = [
        (&top::NODE.key, member.node != new_member.node),
        (&top::CLUSTER.key, member.cluster != new_member.cluster),
        (&top::BIND.key, bind_differs),
        // `advertise` follows `bind` by default, so it is only named if `bind` is unchanged.
        (&top::ADVERTISE.key, !bind_differs && running.advertise != reloaded.advertise),
        (&top::PROFILE.key, running.profile != reloaded.profile),
        (&top::LABEL.key, member.label != new_member.label),
        // `peers` is stored as the protocol versions that it selects.
        (&top::PEERS.key, member.delegate_versions != new_member.delegate_versions),
        (&top::STATE.key, running.state != reloaded.state),
        (&top::CONTROL.key, running.control != reloaded.control),
    ];
    let mut names = differing(&compared);
    // A new profile changes the timing too, and is already listed.
    if running.profile == reloaded.profile {
        names.extend(timing(&member.timing, &new_member.timing));
    }
    names
}

/// Returns the changed keys among those that override a value of the profile.
fn timing(running: &Timing, reloaded: &Timing) -> Vec<String> {
    differing(&[
        (&top::PROBE_INTERVAL.key, running.probe_interval != reloaded.probe_interval),
        (&top::PROBE_TIMEOUT.key, running.probe_timeout != reloaded.probe_timeout),
        (&top::GOSSIP_INTERVAL.key, running.gossip_interval != reloaded.gossip_interval),
        (&top::GOSSIP_NODES.key, running.gossip_nodes != reloaded.gossip_nodes),
        (&top::SUSPICION_MULT.key, running.suspicion_mult != reloaded.suspicion_mult),
        (&top::INDIRECT_CHECKS.key, running.indirect_checks != reloaded.indirect_checks),
        (&top::PUSH_PULL_INTERVAL.key, running.push_pull_interval != reloaded.push_pull_interval),
        (&top::RECLAIM_AFTER.key, running.reclaim_after != reloaded.reclaim_after),
    ])
}

/// Returns the names of the keys that are paired with `true`.
fn differing(keys: &[(&Key, bool)]) -> Vec<String> {
    keys.iter().filter(|(_, differs)| *differs).map(|(key, _)| key.name().to_owned()).collect()
}

/// Returns a path such as `apps.web` for each added, removed or changed entry.
fn changed_entries<T: PartialEq>(
    part: &str,
    running: &[T],
    reloaded: &[T],
    name: impl Fn(&T) -> &str,
) -> Vec<String> {
    let changed =
        running.iter().chain(reloaded).filter(|item| !running.contains(item) || !reloaded.contains(item));
    let mut names: Vec<String> = changed.map(|item| format!("{part}.{}", name(item))).collect();
    names.sort_unstable();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Config {
        let parsed = Config::parse(text, "host1", Ok(()), &mut |path| match path {
            "/a.keys" => Ok("[\"AAAAAAAAAAAAAAAAAAAAAA==\"]".into()),
            _ => Ok("[\"AQEBAQEBAQEBAQEBAQEBAQ==\", \"AAAAAAAAAAAAAAAAAAAAAA==\"]".into()),
        });
        parsed.unwrap_or_else(|problems| panic!("{problems:?}\n{text}"))
    }

    const OLD: &str = r#"{
        "bind": "127.0.0.1", "join": ["10.0.0.1"], "keys_file": "/a.keys", "probe_interval": "3s",
        "apps": { "web": { "checks": [{ "tcp": "127.0.0.1:80" }] }, "db": { "checks": [{ "tcp": "127.0.0.1:81" }] } },
        "handlers": { "dns": { "run": ["/bin/true"], "env": { "A": "1" } } }
    }"#;

    #[test]
    fn the_same_file_changes_nothing_and_defaults_may_be_written_out() {
        let mut running = parse(OLD);
        let same = OLD.replace("\"join\"", "\"suspicion_mult\": 4, \"forget_after\": \"72h\", \"join\"");
        let reload = running.reload(parse(&same));
        assert_eq!((reload.changed, reload.at_restart), (vec![], vec![]));
        assert_eq!(reload.keys.keys.len(), 1);
    }

    #[test]
    fn applied_changes_are_reported_once_and_pending_ones_every_time() {
        let new = r#"{
            "bind": "127.0.0.2", "join": ["10.0.0.2"], "keys_file": "/b.keys", "probe_interval": "2s",
            "members": ["host1"], "allow": ["10.0.0.0/8"], "forget_after": "1h", "tags": { "dc": "x" },
            "log": { "level": "debug" }, "cluster": "other", "peers": "memberlist", "label": "l",
            "publish": ["10.0.0.9"], "state": "/tmp/s", "control": "/tmp/c", "safety": { "settle": "9s" },
            "apps": { "web": { "min_up": 2, "checks": [{ "tcp": "127.0.0.1:80" }] } },
            "handlers": { "dns": { "run": ["/bin/true"], "env": { "A": "2" } }, "new": { "run": ["/bin/true"] } }
        }"#;
        let mut running = parse(OLD);
        let first = running.reload(parse(new));
        let changed = [
            "join",
            "members",
            "allow",
            "forget_after",
            "safety",
            "log",
            "tags",
            "publish",
            "apps.db",
            "apps.web",
            "handlers.dns",
            "handlers.new",
        ];
        assert_eq!(first.changed, changed);
        let at_restart = ["cluster", "bind", "label", "peers", "state", "control", "probe_interval"];
        assert_eq!(first.at_restart, at_restart);
        assert_eq!((first.keys.keys.len(), first.keys_file.as_deref()), (2, Some("/b.keys")));
        assert_eq!(first.membership, Changeable::of(&parse(new).agent.membership));
        let second = running.reload(parse(new));
        assert_eq!(second.changed, [""; 0]);
        assert_eq!(second.at_restart, at_restart);
        let back = running.reload(parse(OLD));
        assert_eq!(back.changed, changed);
        assert_eq!(back.at_restart, [""; 0]);
    }

    #[test]
    fn another_profile_is_one_difference() {
        let mut running = parse(r#"{ "bind": "127.0.0.1" }"#);
        let reload = running.reload(parse(r#"{ "bind": "127.0.0.1", "profile": "lan" }"#));
        assert_eq!(reload.at_restart, ["profile"]);
    }

    #[test]
    fn tags_that_only_fit_with_the_new_cluster_name_wait_for_a_restart() {
        let config = |cluster: usize, tag: usize| {
            let (cluster, tag) = ("c".repeat(cluster), "x".repeat(tag));
            parse(&format!(
                r#"{{ "bind": "127.0.0.1", "cluster": "{cluster}", "tags": {{ "x": "{tag}" }} }}"#
            ))
        };
        let mut running = config(64, 1);
        let reload = running.reload(config(1, 450));
        assert_eq!(reload.at_restart, ["cluster", "tags"]);
        assert_eq!((reload.changed, &*reload.tags[0].1), (vec![], "x"));
        assert_eq!(&*running.reload(config(64, 2)).tags[0].1, "xx");
    }
}
