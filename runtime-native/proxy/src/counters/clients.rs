//! Limits for each client.

use crate::lock;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Mutex;
use std::time::{Duration, Instant};

const MAX_CLIENTS: usize = 50_000;

/// With IPv6, a client has a whole /64.
pub fn client_key(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

/// A token bucket for each client, stored as the time at which it is full again.
#[derive(Default)]
pub struct RateLimiter(Mutex<HashMap<IpAddr, Instant>>);

impl RateLimiter {
    /// Counts a request, or returns how long the client has to wait. 0 requests: no limit.
    pub fn delay(&self, client: IpAddr, requests: u32, seconds: u32) -> Option<Duration> {
        let period = Duration::from_secs(seconds.into());
        self.delay_at(
            client_key(client),
            period.checked_div(requests)?,
            period,
            Instant::now(),
        )
    }

    fn delay_at(&self, client: IpAddr, cost: Duration, period: Duration, now: Instant) -> Option<Duration> {
        let mut clients = lock(&self.0);
        if clients.len() >= MAX_CLIENTS {
            // Those that have used the least are forgotten.
            clients.retain(|_, full| *full > now + period / 2);
            if clients.len() >= MAX_CLIENTS / 2 {
                clients.clear();
            }
        }
        let full = clients.entry(client).or_insert(now);
        let next = (*full).max(now) + cost;
        let wait = next.saturating_duration_since(now + period);
        if wait.is_zero() {
            *full = next;
        }
        (!wait.is_zero()).then_some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn allows_a_burst_and_then_the_rate() {
        let (limiter, start) = (RateLimiter::default(), Instant::now());
        let ask = |client: u8, at| {
            limiter.delay_at([10, 0, 0, client].into(), SECOND, 3 * SECOND, start + at * SECOND)
        };
        assert_eq!(
            [0, 0, 0, 0].map(|at| ask(1, at)),
            [None, None, None, Some(SECOND)]
        );
        assert_eq!(ask(2, 0), None);
        assert_eq!([1, 1].map(|at| ask(1, at)), [None, Some(SECOND)]);
    }

    #[test]
    fn remembers_a_bounded_number_of_clients() {
        let (limiter, now) = (RateLimiter::default(), Instant::now());
        for client in 0..3 * MAX_CLIENTS as u32 {
            limiter.delay_at(client.to_be_bytes().into(), SECOND, SECOND, now);
        }
        assert!(lock(&limiter.0).len() <= MAX_CLIENTS);
    }
}
