//! The node's routes to the ingress network, and its probes of other nodes there.

pub(crate) mod announcer;
pub(crate) mod node_probe;
pub(crate) mod probe_listener;
pub(crate) mod routes;
