use super::opinion::{Opinion, id};
use super::*;
use crate::membership::Member;
use crate::safety::tests::policy;
use crate::safety::verify::LastProbe;
use crate::safety::{AllDown, MinUp};
use crate::time::Instant;
use crate::wire::serf;

const HOLD_UP: Duration = Duration::from_secs(30);

/// The opinions after probes that are 20 s apart. `a` answers, `f` fails, and `u` fails while this node is unhealthy.
fn opinions(probes: &str, other_answers: bool) -> String {
    let mut observation = Observation::new("par1".into(), Instant::ZERO);
    let opinion = |(nth, result): (u32, char)| {
        let at = Instant::ZERO + Duration::from_secs(20) * nth;
        let probe = LastProbe { began: at, ended: at, answered: result == 'a' };
        (0..2).for_each(|_| observation.update(probe, result != 'u', other_answers, HOLD_UP));
        observation.opinion.map_or(" ", Opinion::as_str)
    };
    (0..).zip(probes.chars()).map(opinion).collect()
}

#[test]
fn three_failures_in_a_row_are_reported_until_the_server_has_answered_for_hold_up() {
    assert_eq!(opinions("affaffafff", true), "+++++++++!");
    assert_eq!(opinions("fff", false), "??-");
    assert_eq!(opinions("fa", true), "?+");
    assert_eq!(opinions("fffaafaaa", true), "??!!!!!!+");
    assert_eq!(opinions("uuuafuuuf", true), "   ++++++");
}

#[test]
fn the_tags_of_two_observers_give_the_verdict() {
    let observer = |name: &str, opinions: &str| {
        let value: Vec<String> =
            opinions.chars().map(|opinion| format!("{:08x}{opinion}", id("par1"))).collect();
        let mut member = Member::new(name, ([192, 0, 2, 1], 7946).into(), Instant::ZERO);
        member.meta = serf::encode_tags([("o.web", &*value.join(","))].into_iter()).into();
        member
    };
    for (first, second, verdict) in [
        ("!", "-", Verdict::Remove),
        ("x", "", Verdict::Remove),
        ("-", "-", Verdict::Warn),
        ("!", "+", Verdict::Reachable),
        ("x", "+", Verdict::Reachable),
        ("!", "?", Verdict::Undecided),
        ("!!", "", Verdict::Undecided),
        ("-", "é", Verdict::Undecided),
    ] {
        let members = [observer("fra1", first), observer("nyc1", second), observer("par1", "")];
        let reports = Reports::read("web", &policy(MinUp::Count(1), AllDown::Best), members.iter());
        assert_eq!(reports.verdict("par1"), verdict, "{first} {second}");
        assert_eq!(reports.verdict("fra1"), Verdict::Undecided);
    }
}

#[test]
fn in_a_pair_one_observer_is_enough_while_it_is_reached_itself() {
    let observer = |name: &str, of: &str, opinion: &str| {
        let mut member = Member::new(name, ([192, 0, 2, 1], 7946).into(), Instant::ZERO);
        let value = format!("{:08x}{opinion}", id(of));
        member.meta = serf::encode_tags([("o.web", &*value)].into_iter()).into();
        member
    };
    for (of_fra1, verdict) in [("+", Verdict::Remove), ("?", Verdict::Undecided), ("-", Verdict::Undecided)] {
        let members = [observer("fra1", "par1", "-"), observer("par1", "fra1", of_fra1)];
        let reports = Reports::read("web", &policy(MinUp::Count(1), AllDown::Best), members.iter());
        assert_eq!(reports.verdict("par1"), verdict, "{of_fra1}");
    }
}
