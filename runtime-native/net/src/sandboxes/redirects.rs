//! Decides from where a server is reachable that listens on only one address of its sandbox.
//!
//! | it listens on | from a bridge of the node | from the ingress network | from another overlay |
//! |---|---|---|---|
//! | an overlay | yes | yes | unless it is private |
//! | the ingress network | yes | yes | no |

use crate::networks::network::Network;
use crate::sandboxes::sandbox::Sandbox;
use crate::tables::listener_redirect::{self, Redirect};
use crate::types::address::Family;
use crate::types::error::Result;

impl Sandbox {
    /// Updates the redirects between the endpoints on these networks. Only endpoints with a service are targets.
    pub(crate) fn redirect_to_listeners(&mut self, networks: &[&Network]) -> Result<()> {
        let endpoints = || {
            networks
                .iter()
                .filter_map(|n| Some((*n, self.endpoint(n.record.spec.id())?)))
        };
        let mut targets: Vec<_> = endpoints()
            .filter_map(|(n, e)| Some((n.record.spec.is_ingress(), e.service.as_ref()?.private, e)))
            .collect();
        targets.sort_by_key(|&(is_ingress, is_private, _)| (is_ingress, is_private));
        let mut wanted = Vec::new();
        for (network, arrival) in endpoints() {
            let from_node = network.record.spec.is_ingress() || !network.is_overlay();
            let on_path = self.visitor_link(&arrival.network_id).map(|link| link.address);
            for &(is_ingress, is_private, target) in &targets {
                let is_allowed = from_node || !(is_ingress || is_private);
                if is_allowed && target.network_id != arrival.network_id {
                    wanted.extend(Family::ALL.into_iter().filter_map(|family| {
                        let from = arrival
                            .address_of(family)
                            .or(on_path.filter(|_| family == Family::V6))?;
                        let to = target.address_of(family)?;
                        Some(Redirect { from, to, from_node })
                    }));
                }
            }
        }
        if wanted != self.redirects {
            listener_redirect::write(&mut self.table.nft, &self.redirects, &wanted)?;
            self.redirects = wanted;
        }
        Ok(())
    }
}
