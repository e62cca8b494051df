//! The network namespaces of containers.

pub(crate) mod ingress_access;
pub(crate) mod netns_pool;
pub(crate) mod redirects;
pub(crate) mod return_routes;
pub(crate) mod sandbox;
pub(crate) mod visitor_routes;
