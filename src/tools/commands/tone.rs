//! The colours of the commands' output, and which state of a member, app, site or handler gets which.

use crate::check::AppState;
use crate::control::{Level, Word};
use crate::delivery::Phase;
use crate::encoding::names::Named;
use crate::membership::State;
use crate::safety::ranking::site::SiteState;

/// The severity of a cell, which selects its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Plain,
    Good,
    Warning,
    Bad,
}

impl Tone {
    /// Returns `text` in this tone's colour, or unchanged if `colour` is false.
    pub fn paint(self, text: &str, colour: bool) -> String {
        // The terminal's codes for green, yellow and red.
        let code = match self {
            Self::Good => "32",
            Self::Warning => "33",
            Self::Bad => "31",
            Self::Plain => return text.into(),
        };
        if colour { format!("\x1b[{code}m{text}\x1b[0m") } else { text.into() }
    }
}

impl<T: Named + Into<Self>> From<&Word<T>> for Tone {
    fn from(word: &Word<T>) -> Self {
        // A `Word` is a state's name in the daemon's reply. One that this version does not know gets no colour.
        word.known().map_or(Self::Plain, Into::into)
    }
}

impl From<State> for Tone {
    fn from(state: State) -> Self {
        match state {
            State::Alive => Self::Good,
            State::Suspect | State::Left => Self::Warning,
            State::Dead => Self::Bad,
        }
    }
}

impl From<AppState> for Tone {
    fn from(state: AppState) -> Self {
        match state {
            AppState::Up => Self::Good,
            AppState::Unknown | AppState::Maint => Self::Warning,
            AppState::Down => Self::Bad,
        }
    }
}

impl From<SiteState> for Tone {
    fn from(state: SiteState) -> Self {
        match state {
            SiteState::Well => Self::Good,
            SiteState::Degraded | SiteState::Overloaded | SiteState::Maintenance | SiteState::Unknown => {
                Self::Warning
            }
            SiteState::Down => Self::Bad,
        }
    }
}

impl From<Phase> for Tone {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Running => Self::Good,
            Phase::Backoff => Self::Warning,
            Phase::StandsBack => Self::Bad,
            Phase::Idle | Phase::Debouncing | Phase::Waiting | Phase::Stuck => Self::Plain,
        }
    }
}

impl From<Level> for Tone {
    fn from(level: Level) -> Self {
        match level {
            Level::Error => Self::Bad,
            Level::Warn => Self::Warning,
            Level::Info => Self::Plain,
        }
    }
}
