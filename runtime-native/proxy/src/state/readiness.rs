//! Tells load balancers whether to send traffic to this node.

use crate::lock;
use crate::response::answers::{self, Answer};
use crate::state::table::Table;
use hyper::StatusCode;
use hyper::header::CACHE_CONTROL;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// On any host, and without one.
pub const PATH: &str = "/.creel/ready";
/// Balancers ask more often.
const MEMORY: Duration = Duration::from_secs(120);

#[derive(Default)]
pub struct Readiness {
    asked: Mutex<Option<Instant>>,
}

impl Readiness {
    pub fn answer(&self, table: &Table) -> Answer {
        *lock(&self.asked) = Some(Instant::now());
        let answer = match table.standing.obstacle() {
            Some(why) => answers::text(StatusCode::SERVICE_UNAVAILABLE, why),
            None => answers::text(StatusCode::OK, "This node is ready.\n"),
        };
        answers::with(answer, CACHE_CONTROL, "no-store")
    }

    /// A balancer of TCP moves a client to another node only with its next connection.
    pub fn sends_clients_away(&self, table: &Table) -> bool {
        table.standing.obstacle().is_some() && self.has_balancer()
    }

    pub fn has_balancer(&self) -> bool {
        lock(&self.asked).is_some_and(|at| at.elapsed() < MEMORY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// What node `a` answers if the managers list this one node.
    fn status(id: &str, is_drained: bool, paused_until: u64) -> u16 {
        let peer = json!({ "nodeId": id, "addr": "", "key": "", "isDrained": is_drained, "pausedUntil": paused_until });
        let entries =
            [("identity", json!({ "nodeId": "a", "key": "" })), ("peer", peer)].map(|(kind, value)| {
                let text = json!({ "$case": kind, "value": value }).to_string();
                (kind.to_owned(), (serde_json::from_str(&text).unwrap(), text))
            });
        let table = Table::new(&entries.into(), &Table::default());
        Readiness::default().answer(&table).status().as_u16()
    }

    #[test]
    fn returns_503_while_the_node_is_drained_paused_or_removed() {
        assert_eq!(status("a", false, 1), 200);
        assert_eq!(status("a", true, 0), 503);
        assert_eq!(status("a", false, u64::MAX), 503);
        assert_eq!(status("b", false, 0), 503);
    }
}
