//! Time types for the core, which never reads a clock itself.

pub mod duration;
pub mod flap;

use core::fmt;
use core::num::NonZeroU64;
use core::ops::{Add, AddAssign, Sub};
use core::time::Duration;

/// Microseconds on the driver's clock (`CLOCK_BOOTTIME` plus [`Instant::BOOT`]) or the simulator's.
///
/// The clock is monotonic, runs during suspension and is unrelated to the date. The value is stored plus one, so that
/// the members' many `Option<Instant>` fields take no extra space.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(NonZeroU64);

impl Instant {
    /// The earliest instant. Tests count from it.
    pub const ZERO: Self = Self::from_micros(0);

    /// What the driver's clock shows when the machine boots. It is eleven years after [`Instant::ZERO`], so that a time
    /// from the state file can be expressed although it lies before the boot.
    pub const BOOT: Self = Self::from_micros(11 * 366 * 86_400 * 1_000_000);

    /// `micros` microseconds after [`Instant::ZERO`].
    pub const fn from_micros(micros: u64) -> Self {
        Self(NonZeroU64::MIN.saturating_add(micros))
    }

    /// Microseconds since [`Instant::ZERO`].
    pub const fn as_micros(self) -> u64 {
        self.0.get() - 1
    }

    /// Returns the time since `earlier`, or zero if that is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.get().saturating_sub(earlier.0.get()))
    }
}

impl Default for Instant {
    fn default() -> Self {
        Self::ZERO
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, rhs: Duration) -> Self {
        let micros = u64::try_from(rhs.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(micros))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;
    fn sub(self, rhs: Duration) -> Self {
        let micros = u64::try_from(rhs.as_micros()).unwrap_or(u64::MAX);
        Self::from_micros(self.as_micros().saturating_sub(micros))
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.as_micros() / 1_000_000, self.as_micros() % 1_000_000)
    }
}

/// Converts between instants and Unix time, by one moment that is known in both. The system's date can jump, so a Unix
/// time that was stored is only used to compute how long ago something was.
#[derive(Clone, Copy, Debug, Default)]
pub struct Date {
    /// The moment at which the date was read.
    now: Instant,
    /// The Unix time at `now`. It is truncated to microseconds like [`Instant`], so that conversions round-trip.
    unix: Duration,
}

impl Date {
    /// `unix` is the Unix time at `now`.
    pub const fn new(now: Instant, unix: Duration) -> Self {
        let unix = Duration::new(unix.as_secs(), unix.subsec_micros() * 1_000);
        Self { now, unix }
    }
    /// Returns the Unix time of `at`.
    pub const fn unix(self, at: Instant) -> Duration {
        // `at` lies either after `now` or before it, so one of the two differences is zero.
        let later = self.unix.saturating_add(at.since(self.now));
        later.saturating_sub(self.now.since(at))
    }
    /// Converts a past Unix time to an instant. A future time becomes now.
    pub fn past(self, unix_secs: u64) -> Instant {
        self.now - self.unix.saturating_sub(Duration::from_secs(unix_secs))
    }
    /// Returns the time until `unix_secs`, or zero if it has passed.
    pub const fn left(self, unix_secs: u64) -> Duration {
        Duration::from_secs(unix_secs).saturating_sub(self.unix)
    }
}

/// The earliest of several deadlines, if there is any.
pub fn earliest(deadlines: impl IntoIterator<Item = Option<Instant>>) -> Option<Instant> {
    deadlines.into_iter().flatten().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_saturates_instead_of_wrapping() {
        assert_eq!(Instant::ZERO - Duration::from_secs(1), Instant::ZERO);
        assert_eq!(Instant::ZERO.since(Instant::from_micros(5)), Duration::ZERO);
        let end = Instant::from_micros(u64::MAX);
        assert_eq!(end + Duration::MAX, end);
    }

    #[test]
    fn a_moment_has_one_date() {
        let (zero, past) = (Instant::from_micros(90_000_000), Instant::from_micros(73_400_001));
        let to_come = Instant::from_micros(111_700_003);
        for micros in (0..3_000_000).step_by(333) {
            let step = Duration::from_micros(micros);
            let date = Date::new(zero + step, Duration::new(1_800_000_000, 123_456_789) + step);
            assert_eq!(date.unix(past), Duration::new(1_799_999_983, 523_457_000));
            assert_eq!(date.unix(to_come), Duration::new(1_800_000_021, 823_459_000));
            assert_eq!(date.unix(date.past(1_799_999_990)), Duration::from_secs(1_799_999_990));
            let left = date.left(1_800_000_009);
            assert_eq!(date.unix(zero + step + left), Duration::from_secs(1_800_000_009));
        }
    }

    #[test]
    fn the_earliest_of_no_deadlines_is_none() {
        assert_eq!(earliest([None, None]), None);
        let at = Instant::from_micros;
        assert_eq!(earliest([Some(at(7)), None, Some(at(3))]), Some(at(3)));
    }
}
