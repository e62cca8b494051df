//! The answer for a name of the asking sandbox's own service. [`Resolution`] has the table.

use crate::types::own_service::Resolution;
use std::net::IpAddr;

/// The names of a balancer in lower case, and its addresses of both families.
pub(crate) struct ServiceAddresses {
    pub(crate) names: Vec<String>,
    pub(crate) vips: Vec<IpAddr>,
    pub(crate) backends: Vec<IpAddr>,
}

impl ServiceAddresses {
    /// The ordered answer for the sandbox with the addresses `own`; none: the `usual` one, which also has the addresses of other
    /// services with the same alias.
    pub(crate) fn answer(
        &self,
        resolution: Resolution,
        own: &[IpAddr],
        usual: &[IpAddr],
    ) -> Option<Vec<IpAddr>> {
        let is_backend = self.backends.iter().any(|address| own.contains(address));
        let is_alone = self.backends.iter().all(|address| own.contains(address));
        let further: &[IpAddr] = match resolution {
            Resolution::Unchanged => return None,
            Resolution::Balanced if is_backend && is_alone => &self.vips,
            _ if is_alone => &[],
            Resolution::Replicas if is_backend => &self.backends,
            Resolution::Replicas => &[],
            Resolution::Balanced | Resolution::Fallback => return None,
        };
        let rest = usual
            .iter()
            .filter(|a| !self.vips.contains(a) && !further.contains(a));
        let others = further.iter().chain(rest).filter(|a| !own.contains(a));
        Some(own.iter().chain(others).copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::Resolution::{Balanced, Fallback, Replicas, Unchanged};
    use super::*;

    #[test]
    fn answer_depends_on_the_resolution_mode_and_backends() {
        // o: own address, v: virtual address, b: another backend, x: another service with the alias
        let addresses = |text: &str| Vec::from_iter(text.bytes().map(|last| IpAddr::from([10, 0, 0, last])));
        for (resolution, vips, backends, usual, expected) in [
            (Replicas, "v", "", "v", Some("o")),
            (Replicas, "v", "b", "v", Some("o")),
            (Replicas, "v", "bo", "v", Some("ob")),
            (Replicas, "v", "o", "xv", Some("ox")),
            (Replicas, "", "b", "b", Some("ob")),
            (Replicas, "", "bo", "bo", Some("ob")),
            (Balanced, "v", "", "v", Some("o")),
            (Balanced, "v", "o", "v", Some("ov")),
            (Balanced, "v", "b", "v", None),
            (Balanced, "", "b", "b", None),
            (Balanced, "v", "bo", "v", None),
            (Balanced, "", "", "", Some("o")),
            (Fallback, "v", "", "v", Some("o")),
            (Fallback, "v", "b", "v", None),
            (Unchanged, "v", "", "v", None),
        ] {
            let service = ServiceAddresses {
                names: Vec::new(),
                vips: addresses(vips),
                backends: addresses(backends),
            };
            let answer = service.answer(resolution, &addresses("o"), &addresses(usual));
            assert_eq!(
                answer,
                expected.map(addresses),
                "{resolution:?} {vips} {backends}"
            );
        }
    }
}
