//! How many spare servers a large group has, and how many it should have. `spares.rs` has the rule that uses these counts.

/// How many healthy spares beyond [`Spares::wanted`] end the alarm, so that one unsteady server cannot repeat it.
const MARGIN: u16 = 2;

/// The spare capacity of a site in a large group.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spares {
    /// The app's `publish_max`.
    pub(super) places: u16,
    /// The number of spares if no server had failed. Servers in maintenance do not count.
    pub total: u16,
    /// The number of healthy servers, published or not.
    pub(super) healthy_servers: u16,
}

impl Spares {
    /// The number of healthy servers that the site does not need now.
    pub fn healthy(self) -> u16 {
        self.healthy_servers.saturating_sub(self.places)
    }

    /// How many healthy spares the site should have: one for each published server, but at most half of its spares.
    fn wanted(self) -> u16 {
        self.places.min(self.total.div_ceil(2))
    }

    pub fn are_low(self) -> bool {
        self.healthy() < self.wanted()
    }

    /// Whether there are enough healthy spares to end an alarm.
    pub fn are_plenty(self) -> bool {
        self.healthy() >= self.total.min(self.wanted() + MARGIN)
    }

    pub(super) fn fill_all_places(self) -> bool {
        self.healthy_servers >= self.places
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alarm_begins_and_ends_at_different_counts_that_the_group_can_reach() {
        // The servers, `publish_max`, the most healthy spares that are too few, and the fewest that are plenty.
        for (servers, places, low, plenty) in [(30, 4, 3, 6), (9, 4, 2, 5), (9, 8, 0, 1), (60, 50, 4, 7)] {
            for healthy in 0..=servers - places {
                let spares = Spares { places, total: servers - places, healthy_servers: places + healthy };
                assert_eq!((spares.are_low(), spares.are_plenty()), (healthy <= low, healthy >= plenty));
            }
        }
    }
}
