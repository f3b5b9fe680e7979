//! memberlist's two kinds of ping. `seq` pairs a ping with its ack.
//!
//! Their MessagePack maps are read and written by hand, because the three fields that name the sender are part of the
//! same map, and are left out when they are empty. The keys are written in alphabetical order.

use super::msgpack::{self, Reader};
use super::structs::{Value, field};

use super::Error;

/// Requests an ack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ping<'a> {
    /// The intended receiver. If empty, any receiver answers.
    pub node: &'a str,
    pub seq: u32,
    pub source: Source<'a>,
}

/// Asks the receiver to ping another member, the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndirectPing<'a> {
    /// The target's name.
    pub node: &'a str,
    pub seq: u32,
    /// The target's address, 4 or 16 bytes.
    pub target: &'a [u8],
    /// The target's port.
    pub port: u16,
    /// Whether the sender wants a *nack*, a reply which says that the target has not answered.
    pub nack: bool,
    pub source: Source<'a>,
}

/// The sender that a ping names. Old peers leave all fields empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Source<'a> {
    /// The sender's IP address in 4 or 16 bytes, or empty.
    pub addr: &'a [u8],
    pub port: u16,
    /// The sender's name.
    pub node: &'a str,
}

impl<'a> Value<'a> for Ping<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        let mut ping = Self::default();
        reader.fields(&mut |key, value| {
            match key {
                b"Node" => ping.node = value.str()?,
                b"SeqNo" => ping.seq = value.uint()?,
                _ => return ping.source.read_field(key, value),
            }
            Ok(true)
        })?;
        Ok(ping)
    }

    fn write(&self, out: &mut Vec<u8>) {
        // The map has two fixed entries, and those of the source.
        msgpack::write_map(out, 2 + self.source.fields());
        field(out, "Node", self.node);
        field(out, "SeqNo", self.seq);
        self.source.write_fields(out);
    }
}

impl<'a> Value<'a> for IndirectPing<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        let mut ping = Self::default();
        reader.fields(&mut |key, value| {
            match key {
                b"Nack" => ping.nack = value.bool()?,
                b"Node" => ping.node = value.str()?,
                b"Port" => ping.port = value.uint()?,
                b"SeqNo" => ping.seq = value.uint()?,
                b"Target" => ping.target = value.bytes()?,
                _ => return ping.source.read_field(key, value),
            }
            Ok(true)
        })?;
        Ok(ping)
    }

    fn write(&self, out: &mut Vec<u8>) {
        // The map has five fixed entries, and those of the source.
        msgpack::write_map(out, 5 + self.source.fields());
        field(out, "Nack", self.nack);
        field(out, "Node", self.node);
        field(out, "Port", self.port);
        field(out, "SeqNo", self.seq);
        self.source.write_fields(out);
        field(out, "Target", self.target);
    }
}

impl<'a> Source<'a> {
    /// Reads the value if `key` names one of the source's fields, and returns whether it does.
    fn read_field(&mut self, key: &[u8], value: &mut Reader<'a>) -> Result<bool, Error> {
        match key {
            b"SourceAddr" => self.addr = value.bytes()?,
            b"SourceNode" => self.node = value.str()?,
            b"SourcePort" => self.port = value.uint()?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Counts the fields that are set.
    fn fields(&self) -> usize {
        usize::from(!self.addr.is_empty()) + usize::from(!self.node.is_empty()) + usize::from(self.port != 0)
    }

    /// Appends the fields that are set.
    fn write_fields(&self, out: &mut Vec<u8>) {
        if !self.addr.is_empty() {
            field(out, "SourceAddr", self.addr);
        }
        if !self.node.is_empty() {
            field(out, "SourceNode", self.node);
        }
        if self.port != 0 {
            field(out, "SourcePort", self.port);
        }
    }
}
