//! Tags beyond the metadata.

use super::*;
use crate::tags::{self, Announcement, Name};

/// Node `c` announces that its app is in this state.
fn announce(net: &mut Net, state: &str) {
    let long = tags::encode(&[Name::App("web").with(state), Name::Why("web").with(&"x".repeat(600))]);
    net.nodes[2].set_meta(net.now, &tags::encode(&[Announcement::entry(&long, true)]), &long);
    net.settle();
    net.run(2 * SECOND);
}

fn is_overdue_at_a(net: &Net) -> bool {
    net.nodes[0].member("c").expect("a member").has_overdue_tags()
}

fn seen_by_a(net: &Net) -> (Option<&str>, Knowledge) {
    let member = net.nodes[0].member("c").expect("known");
    (member.tags().get(Name::App("web")), member.knowledge())
}

fn cluster() -> Net {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(5 * SECOND);
    announce(&mut net, "down");
    assert_eq!(seen_by_a(&net), (Some("down"), Knowledge::Current));
    net
}

#[test]
fn another_member_supplies_them() {
    let mut net = cluster();
    net.no_streams = vec![(0, 2), (2, 0)];
    announce(&mut net, "up");
    assert_eq!(seen_by_a(&net), (Some("up"), Knowledge::Current));
}

#[test]
fn a_member_that_accepts_no_stream_is_unknown_until_it_has_pushed_them() {
    let mut net = cluster();
    net.no_streams = vec![(0, 2), (1, 2), (2, 0), (2, 1)];
    announce(&mut net, "up");
    assert_eq!(seen_by_a(&net), (Some("down"), Knowledge::Behind));
    net.run(2 * SECOND);
    assert_eq!(seen_by_a(&net), (Some("unknown"), Knowledge::Partial));
    assert!(!is_overdue_at_a(&net));
    net.run(20 * SECOND);
    assert!(is_overdue_at_a(&net));
    net.no_streams.truncate(2);
    net.run(90 * SECOND);
    assert!(!is_overdue_at_a(&net));
    assert_eq!(seen_by_a(&net), (Some("up"), Knowledge::Current));
}
