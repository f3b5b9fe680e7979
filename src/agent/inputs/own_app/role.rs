//! Holds this server's role in one app. Few apps have a primary and standbys, so the others get no memory for a role.

use core::ops::{Deref, DerefMut};

use crate::safety::role::Role;

/// A [`Role`] that is allocated when it is first changed. Until then it reads as [`Role::NONE`].
#[derive(Default)]
pub struct OwnRole(Option<Box<Role>>);

impl OwnRole {
    /// Forgets the role, and frees its memory.
    pub fn clear(&mut self) {
        self.0 = None;
    }
}

impl Deref for OwnRole {
    type Target = Role;

    fn deref(&self) -> &Role {
        self.0.as_deref().unwrap_or(const { &Role::NONE })
    }
}

impl DerefMut for OwnRole {
    fn deref_mut(&mut self) -> &mut Role {
        self.0.get_or_insert_default()
    }
}
