//! Assigns the visitors of a stack to its two versions. See `ProxyCanary` in routes.proto.
//!
//! Each visitor has a rank, and those below the share get the canary. So raising the share moves nobody back, and all nodes and services
//! agree without talking to each other.

use crate::config;
use crate::counters::clients::client_key;
use crate::counters::window::Window;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::time::Instant;

const RANKS: u32 = 1_000_000;
/// 2^64 divided by the golden ratio. Its multiples spread the addresses of any subnet evenly (Fibonacci hashing).
const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;

/// The lower it is, the sooner a visitor gets the canary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// Has followed the link.
    Invited,
    Drawn(u32),
}

/// A canary as one service has it. Its counts last through changes.
pub struct Canary {
    pub config: config::Canary,
    /// Makes each canary begin with other visitors.
    offset: u64,
    /// Stands for the secret in cookies. None while there is no link.
    token: Option<String>,
    /// When the share last changed, or the link began to work.
    changed_at: Instant,
    pub old_counts: Arc<Window>,
    pub new_counts: Arc<Window>,
}

impl Canary {
    pub fn new(config: &config::Canary, before: Option<&Canary>) -> Self {
        let before = before.filter(|it| it.config.id == config.id);
        let hash = digest(&SHA256, config.id.as_bytes());
        let same =
            before.filter(|it| it.config.percent == config.percent && it.config.secret == config.secret);
        let canary = Self {
            changed_at: same.map_or_else(Instant::now, |it| it.changed_at),
            config: config.clone(),
            offset: u64::from_be_bytes(std::array::from_fn(|i| hash.as_ref()[i])),
            token: (!config.secret.is_empty()).then(|| token_of(config.secret.as_bytes())),
            old_counts: before.map(|it| it.old_counts.clone()).unwrap_or_default(),
            new_counts: before.map(|it| it.new_counts.clone()).unwrap_or_default(),
        };
        if same.is_none() {
            canary.old_counts.cut(canary.changed_at);
            canary.new_counts.cut(canary.changed_at);
        }
        canary
    }

    pub fn includes(&self, rank: Rank) -> bool {
        match rank {
            Rank::Invited => true,
            Rank::Drawn(rank) => f64::from(rank) < self.config.percent / 100.0 * f64::from(RANKS),
        }
    }

    pub fn rank_of_address(&self, client: IpAddr) -> Rank {
        let key = match client_key(client) {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => (address.to_bits() >> 64) as u64,
        };
        let point = key.wrapping_mul(SPREAD).wrapping_add(self.offset);
        Rank::Drawn(((u128::from(point) * u128::from(RANKS)) >> 64) as u32)
    }

    pub fn is_secret(&self, text: &str) -> bool {
        self.is_token(&token_of(text.as_bytes()))
    }

    /// It compares digests, so that its duration tells nothing.
    fn is_token(&self, text: &str) -> bool {
        let own = self.token.as_ref();
        own.is_some_and(|own| token_of(own.as_bytes()) == token_of(text.as_bytes()))
    }

    /// None for the cookie of another canary.
    pub fn rank_of_cookie(&self, value: &[u8]) -> Option<Rank> {
        let value = str::from_utf8(value).ok()?;
        let rank = value.strip_prefix(&self.config.id)?.strip_prefix('.')?;
        match rank.parse() {
            Ok(rank) => (rank < RANKS).then_some(Rank::Drawn(rank)),
            Err(_) => self.is_token(rank).then_some(Rank::Invited),
        }
    }

    pub fn cookie_value(&self, rank: Rank) -> String {
        let id = &self.config.id;
        match rank {
            Rank::Invited => format!("{id}.{}", self.token.as_deref().unwrap_or_default()),
            Rank::Drawn(rank) => format!("{id}.{rank}"),
        }
    }

    /// For creeld; none for a service that runs in one version.
    pub fn report(&self, service: &str, now: Instant) -> Option<Value> {
        (self.config.version != 0).then(|| {
            let [old, new] = [&self.old_counts, &self.new_counts].map(|it| it.report(self.changed_at, now));
            json!({ "id": self.config.id, "serviceId": service, "counts": { "old": old, "canary": new } })
        })
    }
}

fn token_of(secret: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, secret))
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    pub fn canary(id: &str, percent: f64, secret: &str) -> Canary {
        let config = json!({
            "id": id, "percent": percent, "secret": secret, "cookie": "c", "domains": ["shop.test"], "version": 2,
        });
        Canary::new(&serde_json::from_value(config).unwrap(), None)
    }

    fn members(id: &str, percent: f64, step: u32) -> Vec<u32> {
        let canary = canary(id, percent, "s");
        let address = |i: u32| Ipv4Addr::from_bits(i.wrapping_mul(step).wrapping_add(0x0A00_0000)).into();
        (0..2000)
            .filter(|i| canary.includes(canary.rank_of_address(address(*i))))
            .collect()
    }

    #[test]
    fn the_share_of_addresses_is_met_and_raising_it_moves_nobody_back() {
        for (id, step) in [("a", 1), ("b", 256), ("c", 65_536), ("d", 1_234_577)] {
            let mut before = Vec::new();
            for percent in [0_u8, 1, 10, 50, 100] {
                let now = members(id, percent.into(), step);
                let tolerance = if percent % 100 == 0 { 0 } else { 20 };
                assert!(now.len().abs_diff(usize::from(percent) * 20) <= tolerance);
                assert!(before.iter().all(|it| now.contains(it)));
                before = now;
            }
        }
        assert_ne!(members("a", 1.0, 1), members("b", 1.0, 1));
    }

    #[test]
    fn an_ipv6_network_is_one_visitor() {
        let rank = |address: &str| canary("a", 1.0, "s").rank_of_address(address.parse().unwrap());
        assert_eq!(rank("2001:db8::1"), rank("2001:db8::ffff:2"));
        assert_ne!(rank("2001:db8::1"), rank("2001:db8:0:1::1"));
    }

    #[test]
    fn a_cookie_is_valid_for_its_own_canary_only() {
        let (own, next) = (canary("a", 0.0, "secret"), canary("ab", 0.0, "other"));
        for rank in [Rank::Invited, Rank::Drawn(0), Rank::Drawn(RANKS - 1)] {
            let value = own.cookie_value(rank);
            assert_eq!(own.rank_of_cookie(value.as_bytes()), Some(rank));
            assert_eq!(next.rank_of_cookie(value.as_bytes()), None);
            assert_eq!(own.includes(rank), rank == Rank::Invited);
        }
        for value in ["a.", "a.-1", "a.1000000", "a.secret"] {
            assert_eq!(own.rank_of_cookie(value.as_bytes()), None);
        }
        assert!(own.is_secret("secret") && !own.is_secret("") && !canary("a", 0.0, "").is_secret(""));
    }
}
