//! A batch of changes to one table, committed atomically.

use super::expression::{Expr, Verdict};
use super::set::{self, Field, Map};
use crate::kernel::netlink::{Message, Socket};
use crate::types::address::Family;
use crate::types::error::{Error, Result};

pub(super) const SUBSYSTEM: u16 = 10;

/// The family of rules for bridged frames.
pub(crate) const BRIDGE: u8 = 7;

const BATCH_BEGIN: u16 = 0x10;
const BATCH_END: u16 = 0x11;
const NEWTABLE: u16 = 0;
const DELTABLE: u16 = 2;
const NEWCHAIN: u16 = 3;
const DELCHAIN: u16 = 5;
const NEWRULE: u16 = 6;
const DELRULE: u16 = 8;
const NEWSET: u16 = 9;
const DELSET: u16 = 11;
const NEWSETELEM: u16 = 12;
const DELSETELEM: u16 = 14;
/// An attribute's length has sixteen bits; this number of elements fits.
const ELEMENTS_A_MESSAGE: usize = 256;

/// Where a base chain is hooked in.
pub(crate) struct Hook {
    /// `filter`, `nat` or `route`.
    pub(crate) kind: &'static str,
    pub(crate) number: u32,
    pub(crate) priority: i32,
}

impl Hook {
    pub(crate) const PREROUTING: u32 = 0;
    pub(crate) const INPUT: u32 = 1;
    pub(crate) const FORWARD: u32 = 2;
    pub(crate) const OUTPUT: u32 = 3;
    pub(crate) const POSTROUTING: u32 = 4;
}

/// The value of an element.
#[derive(Clone, Debug)]
pub(crate) enum Data {
    None,
    Value(Vec<u8>),
    Verdict(Verdict),
    IntervalEnd,
}

/// A key with its value.
#[derive(Clone, Debug)]
pub(crate) struct Element {
    pub(crate) key: Vec<u8>,
    pub(crate) data: Data,
}

impl Element {
    /// An element of a set, without a value.
    pub(crate) fn member(key: Vec<u8>) -> Self {
        Self {
            key,
            data: Data::None,
        }
    }
}

/// The nf_tables of one namespace.
pub(crate) struct Nft(pub(super) Socket);

impl Nft {
    /// Opens a socket in the calling thread's namespace.
    pub(crate) fn open_here() -> Result<Self> {
        let socket = Socket::open(libc::NETLINK_NETFILTER);
        Ok(Self(socket.map_err(|e| {
            Error::system("open a netfilter netlink socket", e)
        })?))
    }

    /// For the other subsystems of netfilter.
    pub(crate) fn socket(&mut self) -> &mut Socket {
        &mut self.0
    }

    /// Commits a batch atomically.
    pub(crate) fn commit(&mut self, mut batch: Batch, what: &str) -> Result<()> {
        if batch.sequence == 1 {
            return Ok(());
        }
        let last = batch.sequence;
        batch.message.or_flags(libc::NLM_F_ACK);
        batch
            .message
            .next(BATCH_END, libc::NLM_F_REQUEST, last + 1, &generic(0, SUBSYSTEM));
        self.0
            .batch(batch.message.bytes(), last)
            .map_err(|e| Error::system(what, e))
    }
}

/// A list of changes to one table.
pub(crate) struct Batch {
    family: u8,
    table: &'static str,
    message: Message,
    sequence: u32,
    sets: u32,
}

impl Batch {
    /// For an IPv4 table.
    pub(crate) fn new(table: &'static str) -> Self {
        Self::of(Family::V4.number(), table)
    }

    pub(crate) fn of(family: u8, table: &'static str) -> Self {
        let mut message = Message::new(BATCH_BEGIN, libc::NLM_F_REQUEST, &generic(0, SUBSYSTEM));
        message.set_sequence(1);
        Self {
            family,
            table,
            message,
            sequence: 1,
            sets: 0,
        }
    }

    /// Directs the following changes to the table of the same name for this version of IP.
    pub(crate) fn select(&mut self, family: Family) -> &mut Self {
        self.family = family.number();
        self
    }

    /// Directs the following changes to the table of the same name for bridged frames.
    pub(crate) fn select_bridge(&mut self) {
        self.family = BRIDGE;
    }

    /// The version of IP that is selected.
    pub(crate) fn ip_family(&self) -> Family {
        if self.family == Family::V6.number() {
            Family::V6
        } else {
            Family::V4
        }
    }

    fn next(&mut self, kind: u16, flags: i32) -> &mut Message {
        self.sequence += 1;
        let kind = (SUBSYSTEM << 8) | kind;
        self.message.next(
            kind,
            flags | libc::NLM_F_REQUEST,
            self.sequence,
            &generic(self.family, 0),
        );
        self.message.string(1, self.table)
    }

    /// Creates the table, unless it exists.
    pub(crate) fn ensure_table(&mut self) {
        self.next(NEWTABLE, libc::NLM_F_CREATE);
    }

    /// Empties a chain.
    pub(crate) fn delete_rules(&mut self, chain: &str) {
        self.next(DELRULE, 0).string(2, chain);
    }

    /// Deletes a chain that nothing leads to, with its rules.
    pub(crate) fn delete_chain(&mut self, chain: &str) {
        self.delete_rules(chain);
        self.next(DELCHAIN, 0).string(3, chain);
    }

    /// Empties a set.
    pub(crate) fn delete_elements(&mut self, set: &str) {
        self.next(DELSETELEM, 0).string(2, set);
    }

    /// Deletes the whole table, if it exists.
    pub(crate) fn clear(&mut self) {
        self.ensure_table();
        self.next(DELTABLE, 0);
    }

    /// Replaces the table with an empty one.
    pub(crate) fn restart(&mut self) {
        self.clear();
        self.ensure_table();
    }

    pub(crate) fn chain(&mut self, name: &str, hook: Option<Hook>) {
        let m = self.next(NEWCHAIN, libc::NLM_F_CREATE);
        m.string(3, name);
        if let Some(hook) = hook {
            m.nested(4, |m| {
                m.be32(1, hook.number).be32(2, hook.priority as u32);
            });
            m.string(7, hook.kind);
        }
    }

    pub(crate) fn rule(&mut self, chain: &str, expressions: impl IntoIterator<Item = Expr>) {
        let family = self.ip_family();
        let m = self.next(NEWRULE, libc::NLM_F_CREATE | libc::NLM_F_APPEND);
        m.string(2, chain).nested(4, |m| {
            for expression in expressions {
                expression.write(m, family);
            }
        });
    }

    /// Creates a set or map, unless the same one exists.
    pub(crate) fn set(&mut self, name: &str, key: &[Field], map: Map) {
        self.sets += 1;
        let id = self.sets;
        let m = self.next(NEWSET, libc::NLM_F_CREATE);
        set::describe(m.string(2, name).be32(10, id), key, map);
    }

    /// Deletes a set that no rule uses.
    pub(crate) fn delete_set(&mut self, name: &str) {
        self.next(DELSET, 0).string(2, name);
    }

    pub(crate) fn add(&mut self, set: &str, elements: &[Element]) {
        self.elements(NEWSETELEM, libc::NLM_F_CREATE | libc::NLM_F_EXCL, set, elements);
    }

    pub(crate) fn delete(&mut self, set: &str, elements: &[Element]) {
        // The kernel accepts only keys, and the flag that marks an interval's end.
        let keys = elements.iter().map(|e| Element {
            key: e.key.clone(),
            data: if matches!(e.data, Data::IntervalEnd) {
                Data::IntervalEnd
            } else {
                Data::None
            },
        });
        self.elements(DELSETELEM, 0, set, &keys.collect::<Vec<_>>());
    }

    fn elements(&mut self, kind: u16, flags: i32, set: &str, elements: &[Element]) {
        for chunk in elements.chunks(ELEMENTS_A_MESSAGE) {
            let m = self.next(kind, flags);
            m.string(2, set).nested(3, |m| {
                for element in chunk {
                    m.nested(1, |m| write_element(m, element));
                }
            });
        }
    }
}

fn write_element(m: &mut Message, element: &Element) {
    m.nested(1, |m| {
        m.attribute(1, &element.key);
    });
    match &element.data {
        Data::None => {}
        Data::Value(value) => {
            m.nested(2, |m| {
                m.attribute(1, value);
            });
        }
        Data::Verdict(verdict) => {
            m.nested(2, |m| verdict.write(m));
        }
        Data::IntervalEnd => {
            m.be32(3, 1);
        }
    }
}

pub(super) fn generic(family: u8, resource: u16) -> [u8; 4] {
    let [a, b] = resource.to_be_bytes();
    [family, 0, a, b]
}
