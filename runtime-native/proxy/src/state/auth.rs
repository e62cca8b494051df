//! Basic authentication.

use crate::config::User;
use crate::lock;
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::header::{AUTHORIZATION, HeaderMap};
use ring::digest::{SHA256, digest};
use std::collections::HashSet;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::Semaphore;

/// How long a request waits for its turn at bcrypt.
const TURN_WAIT: Duration = Duration::from_secs(5);
const MAX_REMEMBERED: usize = 10_000;
/// Begins the hash of a password that the secret has in clear: then `SALT:` and the SHA-256 of salt and password follow, in base64.
const SALTED: &str = "sha256:";

pub enum Verdict {
    Right,
    Wrong,
    Busy,
}

/// bcrypt is slow on purpose. So it gets one thread, and a right password is checked only once.
pub struct Passwords {
    turn: Semaphore,
    /// Digests of a hash with its password.
    right: Mutex<HashSet<Vec<u8>>>,
}

impl Default for Passwords {
    fn default() -> Self {
        Self {
            turn: Semaphore::new(1),
            right: Mutex::default(),
        }
    }
}

impl Passwords {
    pub async fn check(&'static self, users: &[User], headers: &HeaderMap) -> Verdict {
        let (Some((name, password)), Some(first)) = (credentials(headers), users.first()) else {
            return Verdict::Wrong;
        };
        let user = users.iter().find(|user| user.name.as_bytes() == name);
        // An unknown name takes as long as a known one.
        match self.verify(&user.unwrap_or(first).hash, password).await {
            None => Verdict::Busy,
            Some(true) if user.is_some() => Verdict::Right,
            Some(_) => Verdict::Wrong,
        }
    }

    async fn verify(&'static self, hash: &str, password: Vec<u8>) -> Option<bool> {
        let salted = |salt: &str| digest(&SHA256, &[salt.as_bytes(), &password].concat());
        if let Some((salt, expected)) = hash.strip_prefix(SALTED).and_then(|rest| rest.split_once(':')) {
            return Some(BASE64_STANDARD.encode(salted(salt)) == expected);
        }
        let key = salted(hash).as_ref().to_vec();
        let is_known = || lock(&self.right).contains(&key);
        if is_known() {
            return Some(true);
        }
        let turn = tokio::time::timeout(TURN_WAIT, self.turn.acquire())
            .await
            .ok()?
            .ok()?;
        if is_known() {
            return Some(true);
        }
        let hash = hash.to_owned();
        // It keeps the turn even if the client goes away.
        let verified = tokio::task::spawn_blocking(move || {
            let is_right = bcrypt::verify(password, &hash).unwrap_or(false);
            let mut right = lock(&self.right);
            if right.len() >= MAX_REMEMBERED {
                right.clear();
            }
            right.extend(is_right.then_some(key));
            drop(turn);
            is_right
        });
        verified.await.ok()
    }
}

fn credentials(headers: &HeaderMap) -> Option<(Vec<u8>, Vec<u8>)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let decoded = BASE64_STANDARD.decode(encoded.trim()).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let parts = (decoded[..colon].to_vec(), decoded[colon + 1..].to_vec());
    scheme.eq_ignore_ascii_case("basic").then_some(parts)
}
