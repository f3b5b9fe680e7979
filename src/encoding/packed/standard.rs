//! The packed forms of the standard library's types, in which a child hands values to the daemon.
//!
//! Each `unpack` reads what its `pack` has written, in the same order. On bad input it records the failure in the
//! [`Unpacker`], and returns a placeholder.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::{Pack, Packer, Unpacker};

macro_rules! numbers {
    ($($type:ty),+) => {$(
        impl Pack for $type {
            fn pack(&self, packer: &mut Packer) {
                packer.number(*self as u64);
            }

            fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
                unpacker.number(Self::MAX as u64) as Self
            }
        }
    )+};
}
numbers!(u8, u16, u32, u64, usize);

macro_rules! texts {
    ($($type:ty),+) => {$(
        impl Pack for $type {
            fn pack(&self, packer: &mut Packer) {
                packer.bytes(self.as_bytes());
            }

            fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
                unpacker.text().into()
            }
        }
    )+};
}
texts!(String, Box<str>, Rc<str>);

impl Pack for bool {
    fn pack(&self, packer: &mut Packer) {
        packer.number(u64::from(*self));
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        // The argument of `number` is the greatest value that is accepted.
        unpacker.number(1) == 1
    }
}

impl Pack for Duration {
    fn pack(&self, packer: &mut Packer) {
        self.as_secs().pack(packer);
        self.subsec_nanos().pack(packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        Self::new(u64::unpack(unpacker), unpacker.number(999_999_999) as u32)
    }
}

// Addresses travel as text, because the daemon has their parsers anyway.
impl Pack for IpAddr {
    fn pack(&self, packer: &mut Packer) {
        self.to_string().pack(packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        let addr = unpacker.text().parse();
        unpacker.or_fail(addr.ok(), Ipv4Addr::UNSPECIFIED.into())
    }
}

impl Pack for SocketAddr {
    fn pack(&self, packer: &mut Packer) {
        self.to_string().pack(packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        let addr = unpacker.text().parse();
        unpacker.or_fail(addr.ok(), (Ipv4Addr::UNSPECIFIED, 0).into())
    }
}

impl<T: Pack> Pack for Option<T> {
    fn pack(&self, packer: &mut Packer) {
        self.is_some().pack(packer);
        if let Some(value) = self {
            value.pack(packer);
        }
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        if bool::unpack(unpacker) { Some(T::unpack(unpacker)) } else { None }
    }
}

impl<T: Pack, E: Pack> Pack for Result<T, E> {
    fn pack(&self, packer: &mut Packer) {
        self.is_ok().pack(packer);
        match self {
            Ok(value) => value.pack(packer),
            Err(error) => error.pack(packer),
        }
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        if bool::unpack(unpacker) { Ok(T::unpack(unpacker)) } else { Err(E::unpack(unpacker)) }
    }
}

impl<T: Pack> Pack for Vec<T> {
    fn pack(&self, packer: &mut Packer) {
        packer.list(self);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        let length = unpacker.length();
        let mut items = Self::with_capacity(length);
        for _ in 0..length {
            items.push(T::unpack(unpacker));
        }
        items
    }
}

impl<T: Pack> Pack for Rc<[T]> {
    fn pack(&self, packer: &mut Packer) {
        packer.list(self);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        Vec::unpack(unpacker).into()
    }
}

impl Pack for Box<[u8]> {
    fn pack(&self, packer: &mut Packer) {
        packer.bytes(self);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        unpacker.bytes().into()
    }
}

impl<T: Pack, const N: usize> Pack for [T; N] {
    fn pack(&self, packer: &mut Packer) {
        for item in self {
            item.pack(packer);
        }
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        core::array::from_fn(|_| T::unpack(unpacker))
    }
}

impl<T: Pack> Pack for Box<T> {
    fn pack(&self, packer: &mut Packer) {
        T::pack(self, packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        Self::new(T::unpack(unpacker))
    }
}

impl<T: Pack> Pack for Rc<T> {
    fn pack(&self, packer: &mut Packer) {
        T::pack(self, packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        Self::new(T::unpack(unpacker))
    }
}

impl<A: Pack, B: Pack> Pack for (A, B) {
    fn pack(&self, packer: &mut Packer) {
        self.0.pack(packer);
        self.1.pack(packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        (A::unpack(unpacker), B::unpack(unpacker))
    }
}

impl<A: Pack, B: Pack, C: Pack> Pack for (A, B, C) {
    fn pack(&self, packer: &mut Packer) {
        self.0.pack(packer);
        self.1.pack(packer);
        self.2.pack(packer);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        (A::unpack(unpacker), B::unpack(unpacker), C::unpack(unpacker))
    }
}
