//! A child tells a standby's daemon which servers DNS answers with.
