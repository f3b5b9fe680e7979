//! One finding about root's SSH login.

/// A reason why the copy cannot log in, with its remedy.
pub struct LoginObstacle {
    /// The reason and its remedy, for the operator.
    pub text: String,
    /// False if the copy may work anyway, for example because of NAT, which this server cannot see.
    pub is_certain: bool,
}

impl LoginObstacle {
    /// An obstacle that is not certain.
    pub fn possible(text: String) -> Self {
        Self { text, is_certain: false }
    }
}
