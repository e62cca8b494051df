//! The sessions with one peer in user space. boringtun cannot change the preshared key of a tunnel, so a new key gets a new
//! tunnel, and the previous one carries the packets until both ends have the key.

use super::PresharedKey;
use boringtun::noise::{Tunn, TunnResult};

/// The largest index of a peer. A packet's receiver index consists of the peer's (23 bits), its tunnel's (1) and a session's (8).
pub(super) const MAX_PEER_INDEX: u32 = (1 << 23) - 1;

/// The index of the peer that a packet is from.
pub(super) fn peer_index(receiver_index: u32) -> u32 {
    receiver_index >> 9
}

/// A peer's tunnels.
pub(super) struct Sessions {
    key: PresharedKey,
    /// Of `current`; that of `previous` differs in the lowest bit.
    index: u32,
    current: Tunn,
    /// Makes no handshakes, so it ends with its last session.
    previous: Option<Tunn>,
}

impl Sessions {
    /// `create` makes a tunnel with `key` and the given index.
    pub(super) fn new(peer_index: u32, key: PresharedKey, create: impl FnOnce(u32) -> Tunn) -> Self {
        let index = peer_index << 1;
        Self {
            key,
            index,
            current: create(index),
            previous: None,
        }
    }

    /// Sets the key of later handshakes.
    pub(super) fn set_key(&mut self, key: PresharedKey, create: impl FnOnce(u32) -> Tunn) {
        if self.key == key {
            return;
        }
        self.key = key;
        if is_established(&self.current) {
            self.index ^= 1;
            self.previous = Some(std::mem::replace(&mut self.current, create(self.index)));
        } else {
            self.current = create(self.index);
        }
    }

    /// Starts a handshake, unless the key has a session or one is in progress.
    pub(super) fn connect<'a>(&mut self, out: &'a mut [u8]) -> TunnResult<'a> {
        match is_established(&self.current) {
            true => TunnResult::Done,
            false => self.current.format_handshake_initiation(out, false),
        }
    }

    /// The tunnel that encrypts.
    pub(super) fn sender(&mut self) -> &mut Tunn {
        match &mut self.previous {
            Some(previous) if !is_established(&self.current) => previous,
            _ => &mut self.current,
        }
    }

    /// The tunnel that a packet is for. Handshake initiations have no receiver index.
    pub(super) fn receiver(&mut self, receiver_index: Option<u32>) -> &mut Tunn {
        match (&mut self.previous, receiver_index) {
            (Some(previous), Some(index)) if index >> 8 != self.index => previous,
            _ => &mut self.current,
        }
    }

    /// Ends expired sessions; returns a handshake or keepalive that is due.
    pub(super) fn update_timers<'a>(&mut self, out: &'a mut [u8]) -> TunnResult<'a> {
        self.previous.take_if(|previous| {
            previous.update_timers(out);
            !is_established(previous)
        });
        self.current.update_timers(out)
    }
}

fn is_established(tunnel: &Tunn) -> bool {
    tunnel.time_since_last_handshake().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use boringtun::x25519::StaticSecret;

    fn tunnel(end: usize, key: u8) -> impl FnOnce(u32) -> Tunn {
        let secret = |end: usize| StaticSecret::from([end as u8 + 1; 32]);
        move |index| {
            Tunn::new(
                secret(end),
                (&secret(1 - end)).into(),
                Some([key; 32]),
                None,
                index,
                None,
            )
        }
    }

    fn handshake(ends: &mut [Sessions; 2], mut from: usize) {
        let mut out = [0; 256];
        let mut result = ends[from].connect(&mut out);
        while let TunnResult::WriteToNetwork(packet) = result {
            let packet = packet.to_vec();
            from = 1 - from;
            result = ends[from].receiver(None).decapsulate(None, &packet, &mut out);
        }
    }

    fn sends_with_current_key(end: &mut Sessions) -> bool {
        std::ptr::eq(&raw const end.current, end.sender()) && is_established(&end.current)
    }

    #[test]
    fn a_new_key_is_used_as_soon_as_both_ends_have_it() {
        let mut ends = [0, 1].map(|end| Sessions::new(1, PresharedKey([1; 32]), tunnel(end, 1)));
        handshake(&mut ends, 0);
        ends[0].set_key(PresharedKey([2; 32]), tunnel(0, 2));
        handshake(&mut ends, 0);
        assert!(!sends_with_current_key(&mut ends[0]));
        ends[1].set_key(PresharedKey([2; 32]), tunnel(1, 2));
        handshake(&mut ends, 1);
        assert!(ends.iter_mut().all(sends_with_current_key));
    }
}
