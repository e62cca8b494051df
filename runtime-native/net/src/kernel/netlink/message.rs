//! Builds and parses netlink messages. Those of rtnetlink come from netlink-packet-route; netfilter, sock_diag and WireGuard use the
//! attribute helpers here.

use netlink_packet_core::Emitable;
use netlink_packet_route::RouteNetlinkMessage;
use std::collections::HashMap;

/// The length of a message's header; its last four bytes are the sender's port id.
pub(super) const HEADER: usize = 16;
const NLA_F_NESTED: u16 = 0x8000;
const NLA_TYPE_MASK: u16 = 0x3fff;

/// A netlink message under construction, or several in one buffer for a batch.
pub(crate) struct Message {
    buffer: Vec<u8>,
    start: usize,
}

impl Message {
    /// Starts a message with its fixed header (`ifinfomsg`, `nfgenmsg`, …) in place.
    pub(crate) fn new(kind: u16, flags: i32, fixed: &[u8]) -> Self {
        let mut message = Self {
            buffer: Vec::with_capacity(256),
            start: 0,
        };
        message.begin(kind, flags, 0, fixed);
        message
    }

    /// A complete message of rtnetlink.
    pub(crate) fn route(message: RouteNetlinkMessage, flags: i32) -> Self {
        Self::new(message.message_type(), flags, &encode(&message))
    }

    /// Closes the current message and starts the next one in the same buffer.
    pub(crate) fn next(&mut self, kind: u16, flags: i32, sequence: u32, fixed: &[u8]) {
        self.finish();
        self.begin(kind, flags, sequence, fixed);
    }

    fn begin(&mut self, kind: u16, flags: i32, sequence: u32, fixed: &[u8]) {
        self.start = self.buffer.len();
        self.buffer.extend_from_slice(&0u32.to_ne_bytes());
        self.buffer.extend_from_slice(&kind.to_ne_bytes());
        self.buffer.extend_from_slice(&(flags as u16).to_ne_bytes());
        self.buffer.extend_from_slice(&sequence.to_ne_bytes());
        self.buffer.extend_from_slice(&0u32.to_ne_bytes());
        self.buffer.extend_from_slice(fixed);
        self.align();
    }

    fn align(&mut self) {
        while !self.buffer.len().is_multiple_of(4) {
            self.buffer.push(0);
        }
    }

    fn finish(&mut self) {
        let length = (self.buffer.len() - self.start) as u32;
        self.buffer[self.start..self.start + 4].copy_from_slice(&length.to_ne_bytes());
    }

    pub(crate) fn or_flags(&mut self, flags: i32) {
        let at = self.start + 6;
        let old = u16::from_ne_bytes([self.buffer[at], self.buffer[at + 1]]);
        self.buffer[at..at + 2].copy_from_slice(&(old | flags as u16).to_ne_bytes());
    }

    pub(crate) fn set_sequence(&mut self, sequence: u32) {
        let at = self.start + 8;
        self.buffer[at..at + 4].copy_from_slice(&sequence.to_ne_bytes());
    }

    /// The finished bytes.
    pub(crate) fn bytes(&mut self) -> &[u8] {
        self.finish();
        &self.buffer
    }

    pub(crate) fn attribute(&mut self, kind: u16, value: &[u8]) -> &mut Self {
        self.buffer
            .extend_from_slice(&((value.len() + 4) as u16).to_ne_bytes());
        self.buffer.extend_from_slice(&kind.to_ne_bytes());
        self.buffer.extend_from_slice(value);
        self.align();
        self
    }

    /// A string attribute, ended by a zero byte.
    pub(crate) fn string(&mut self, kind: u16, value: &str) -> &mut Self {
        let mut bytes = value.as_bytes().to_vec();
        bytes.push(0);
        self.attribute(kind, &bytes)
    }

    pub(crate) fn u8(&mut self, kind: u16, value: u8) -> &mut Self {
        self.attribute(kind, &[value])
    }

    /// A number in the machine's byte order.
    pub(crate) fn u32(&mut self, kind: u16, value: u32) -> &mut Self {
        self.attribute(kind, &value.to_ne_bytes())
    }

    /// A number in network byte order (nfnetlink).
    pub(crate) fn be32(&mut self, kind: u16, value: u32) -> &mut Self {
        self.attribute(kind, &value.to_be_bytes())
    }

    pub(crate) fn nested(&mut self, kind: u16, fill: impl FnOnce(&mut Self)) -> &mut Self {
        let at = self.buffer.len();
        self.buffer.extend_from_slice(&0u16.to_ne_bytes());
        self.buffer
            .extend_from_slice(&(kind | NLA_F_NESTED).to_ne_bytes());
        fill(self);
        let length = (self.buffer.len() - at) as u16;
        self.buffer[at..at + 2].copy_from_slice(&length.to_ne_bytes());
        self
    }

    /// Raw bytes inside the current attribute (a fixed header in a nested one).
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.buffer.extend_from_slice(bytes);
        self.align();
        self
    }
}

pub(crate) fn encode(value: &impl Emitable) -> Vec<u8> {
    let mut bytes = vec![0; value.buffer_len()];
    value.emit(&mut bytes);
    bytes
}

/// The attributes of a received message, by type.
pub(crate) struct Attributes<'a>(HashMap<u16, &'a [u8]>);

impl<'a> Attributes<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Self {
        Self(attributes(bytes).collect())
    }

    pub(crate) fn get(&self, kind: u16) -> Option<&'a [u8]> {
        self.0.get(&kind).copied()
    }

    pub(crate) fn string(&self, kind: u16) -> Option<String> {
        let bytes = self.get(kind)?;
        let end = bytes.iter().position(|b| *b == 0).unwrap_or(bytes.len());
        String::from_utf8(bytes[..end].to_vec()).ok()
    }
}

/// The attributes in their order, of which several may have the same type.
pub(crate) fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let header = bytes.get(..4)?;
        let length = u16::from_ne_bytes([header[0], header[1]]) as usize;
        let kind = u16::from_ne_bytes([header[2], header[3]]) & NLA_TYPE_MASK;
        let value = bytes.get(4..length)?;
        bytes = &bytes[length.next_multiple_of(4).min(bytes.len())..];
        Some((kind, value))
    })
}

/// Splits a datagram into (type, sequence, payload).
pub(crate) fn split(mut bytes: &[u8]) -> Vec<(u16, u32, &[u8])> {
    let mut messages = Vec::new();
    while bytes.len() >= HEADER {
        let length = u32::from_ne_bytes(bytes[0..4].try_into().expect("four bytes")) as usize;
        let kind = u16::from_ne_bytes(bytes[4..6].try_into().expect("two bytes"));
        let sequence = u32::from_ne_bytes(bytes[8..12].try_into().expect("four bytes"));
        if length < HEADER || length > bytes.len() {
            break;
        }
        messages.push((kind, sequence, &bytes[HEADER..length]));
        bytes = &bytes[length.next_multiple_of(4).min(bytes.len())..];
    }
    messages
}
