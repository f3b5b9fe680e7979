//! Compares the running configuration with a reloaded one.

use super::key::Key;
use super::schema::top;
use super::{Config, Problem, metadata};
use crate::agent::reload::Reload;
use crate::membership::{Changeable, Timing};

impl Config {
    /// Adopts the settings that can change at run time and returns them for the agent. The others keep their
    /// old values, so each reload reports them until a restart.
    pub fn reload(&mut self, new: Self) -> Reload {
        let mut at_restart = differences(self, &new);
        let parts = parts(self, &new);
        let fits = self.new_tags_fit(&new);
        let (ours, theirs) = (&mut self.agent, new.agent);
        let membership = Changeable::of(&theirs.membership);
        let before = &mut ours.membership;
        let looked_at = [
            (&top::JOIN.key, before.join != membership.join),
            (&top::MEMBERS.key, before.members != membership.members),
            (&top::ALLOW.key, before.allow != membership.allow),
            (&top::FORGET_AFTER.key, before.forget_after != membership.forget_after),
            (&top::SAFETY.key, ours.safety != theirs.safety),
            (&top::STATUS_PAGE.key, ours.status_page != theirs.status_page),
            (&top::LOG.key, self.log != new.log),
        ];
        let mut changed = differing(&looked_at);
        if fits {
            changed.extend(parts);
            (ours.tags, ours.publish) = (theirs.tags, theirs.publish);
            (ours.apps, ours.handlers) = (theirs.apps, theirs.handlers);
            ours.setup = theirs.setup;
        } else {
            at_restart.extend(parts);
        }
        (ours.safety, ours.status_page) = (theirs.safety, theirs.status_page);
        before.join.clone_from(&membership.join);
        before.members.clone_from(&membership.members);
        before.allow.clone_from(&membership.allow);
        before.forget_after = membership.forget_after;
        self.log = new.log;
        let before = core::mem::replace(&mut self.notes, new.notes);
        // Ignore the position, which may have moved.
        let is_new =
            |note: &&Problem| before.iter().all(|old| (&old.path, &old.text) != (&note.path, &note.text));
        let notes =
            self.notes.iter().filter(is_new).map(|note| note.to_string().trim_start().to_owned()).collect();
        Reload {
            membership,
            keys: theirs.membership.keys,
            keys_file: theirs.keys_file,
            tags: ours.tags.clone(),
            publish: ours.publish.clone(),
            apps: ours.apps.clone(),
            handlers: ours.handlers.clone(),
            safety: ours.safety.clone(),
            status_page: ours.status_page.clone(),
            setup: ours.setup,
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

/// Returns the changed keys that affect the metadata.
fn parts(ours: &Config, theirs: &Config) -> Vec<String> {
    let (agent, new) = (&ours.agent, &theirs.agent);
    let looked_at =
        [(&top::TAGS.key, agent.tags != new.tags), (&top::PUBLISH.key, agent.publish != new.publish)];
    let mut names = differing(&looked_at);
    names.extend(each(top::APPS.name(), &agent.apps, &new.apps, |app| &app.check.name));
    names.extend(each(top::HANDLERS.name(), &agent.handlers, &new.handlers, |handler| &handler.name));
    names
}

/// Returns the changed keys that need a restart.
fn differences(ours: &Config, theirs: &Config) -> Vec<String> {
    let (agent, new) = (&ours.agent, &theirs.agent);
    let (member, new_member) = (&agent.membership, &new.membership);
    let bind = ours.bind != theirs.bind;
    let looked_at = [
        (&top::NODE.key, member.node != new_member.node),
        (&top::CLUSTER.key, member.cluster != new_member.cluster),
        (&top::BIND.key, bind),
        // By default it follows `bind`.
        (&top::ADVERTISE.key, !bind && ours.advertise != theirs.advertise),
        (&top::PROFILE.key, ours.profile != theirs.profile),
        (&top::LABEL.key, member.label != new_member.label),
        (&top::PEERS.key, member.delegate_versions != new_member.delegate_versions),
        (&top::STATE.key, ours.state != theirs.state),
        (&top::CONTROL.key, ours.control != theirs.control),
    ];
    let mut names = differing(&looked_at);
    if ours.profile == theirs.profile {
        names.extend(timing(&member.timing, &new_member.timing));
    }
    names
}

/// The single values of the profile that can be set.
fn timing(ours: &Timing, theirs: &Timing) -> Vec<String> {
    differing(&[
        (&top::PROBE_INTERVAL.key, ours.probe_interval != theirs.probe_interval),
        (&top::PROBE_TIMEOUT.key, ours.probe_timeout != theirs.probe_timeout),
        (&top::GOSSIP_INTERVAL.key, ours.gossip_interval != theirs.gossip_interval),
        (&top::GOSSIP_NODES.key, ours.gossip_nodes != theirs.gossip_nodes),
        (&top::SUSPICION_MULT.key, ours.suspicion_mult != theirs.suspicion_mult),
        (&top::INDIRECT_CHECKS.key, ours.indirect_checks != theirs.indirect_checks),
        (&top::PUSH_PULL_INTERVAL.key, ours.push_pull_interval != theirs.push_pull_interval),
        (&top::RECLAIM_AFTER.key, ours.reclaim_after != theirs.reclaim_after),
    ])
}

fn differing(keys: &[(&Key, bool)]) -> Vec<String> {
    keys.iter().filter(|(_, differs)| *differs).map(|(key, _)| key.name().to_owned()).collect()
}

/// Returns a path such as `apps.web` for each added, removed or changed entry.
fn each<T: PartialEq>(part: &str, ours: &[T], theirs: &[T], name: impl Fn(&T) -> &str) -> Vec<String> {
    let changed = ours.iter().chain(theirs).filter(|item| !ours.contains(item) || !theirs.contains(item));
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
