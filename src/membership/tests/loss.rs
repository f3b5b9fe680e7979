//! Packet loss: who raises the alarm, how soon, and what does not raise it. A probe round takes one second here.

use super::*;

fn cluster(size: usize, seed: u64) -> Net {
    let mut net = Net::new(&["a", "b", "c", "d", "e", "f", "g", "h"][..size]);
    net.rng = Rng::new(seed);
    net.run(10 * SECOND);
    net
}

/// Runs the network, and announces each node's verdict as the agent does.
fn run_rounds(net: &mut Net, rounds: u32) {
    for _ in 0..rounds {
        net.run(SECOND);
        for (node, _) in net.nodes.iter_mut().zip(&net.stopped).filter(|(_, stopped)| !**stopped) {
            let tag = matches!(node.packet_loss(), PacketLoss::Heavy { .. }).then_some(("t.loss", "*"));
            let tags: Vec<_> = [("cluster", "default")].into_iter().chain(tag).collect();
            node.set_meta(net.now, &encode_tags(tags.into_iter()), &[]);
        }
    }
}

/// The node of each alarm so far.
fn alarms(net: &Net) -> Vec<usize> {
    net.log
        .iter()
        .filter(|(_, event)| matches!(event, Event::PacketLoss { .. }))
        .map(|(node, _)| *node)
        .collect()
}

#[test]
fn thirty_percent_are_found_within_40_rounds_and_not_called_blocked_nine_times_in_ten() {
    let mut right = 0;
    for seed in 0..50 {
        let mut net = cluster(3, seed);
        net.loss[1] = 0.3;
        run_rounds(&mut net, 40);

        let is_called_blocked = net.saw(|_, event| matches!(event, Event::UdpBlocked { .. }));
        right += usize::from(alarms(&net) == [1] && !is_called_blocked);
    }
    assert!(right >= 45, "{right} of 50");
}

#[test]
fn only_the_lossy_server_has_the_alarm_and_keeps_it_until_the_loss_ends() {
    for (size, loss) in [(3, 0.12), (3, 0.3), (3, 0.5), (8, 0.3)] {
        let mut net = cluster(size, 1);
        net.loss.fill(0.01);
        net.loss[1] = loss;
        run_rounds(&mut net, 900);
        assert_eq!(*net.nodes[1].packet_loss(), PacketLoss::Heavy { only_peer: None }, "{size}, {loss}");

        net.loss.fill(0.0);
        run_rounds(&mut net, 130);
        assert_eq!(*net.nodes[1].packet_loss(), PacketLoss::Low, "{size}, {loss}");
        assert_eq!(alarms(&net), [1], "{size}, {loss}");
    }
}

#[test]
fn two_lossy_servers_of_five_are_both_found() {
    let mut net = cluster(5, 1);
    net.loss[3..].fill(0.3);
    run_rounds(&mut net, 300);

    assert!(matches!(alarms(&net)[..], [3, 4] | [4, 3]), "{:?}", alarms(&net));
}

#[test]
fn two_percent_are_no_alarm() {
    for size in [2, 3] {
        let mut net = cluster(size, 1);
        net.loss.fill(0.02);
        run_rounds(&mut net, 3_000);

        assert!(net.nodes.iter().all(|node| *node.packet_loss() == PacketLoss::Low));
        assert!(alarms(&net).is_empty());
    }
}

#[test]
fn blocked_udp_and_cuts_of_any_length_are_no_alarm() {
    for size in [2, 3, 5] {
        for (rounds, has_tcp) in [(7, true), (14, true), (25, true), (60, true), (7, false), (60, false)] {
            let mut net = cluster(size, 1);
            for peer in 1..size {
                net.cut_packets(0, peer);
            }
            if !has_tcp {
                net.no_streams = net.no_packets.clone();
            }
            run_rounds(&mut net, rounds);

            net.no_packets.clear();
            net.no_streams.clear();
            run_rounds(&mut net, 30);
            assert!(alarms(&net).is_empty(), "{size} nodes, {rounds} rounds, TCP {has_tcp}");
        }
    }
}

#[test]
fn a_peer_that_keeps_stalling_and_then_dies_is_no_alarm() {
    let mut net = cluster(2, 1);
    for _ in 0..40 {
        for is_stopped in [false, true] {
            net.stopped[1] = is_stopped;
            run_rounds(&mut net, 3);
        }
    }
    run_rounds(&mut net, 60);

    assert!(alarms(&net).is_empty());
}
