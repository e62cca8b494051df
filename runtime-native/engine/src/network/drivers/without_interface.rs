//! The drivers `host` and `null`.

use creel_net::Host;

use super::{Connection, Egress, NetworkDriver};
use crate::error::Result;
use crate::proto::Network;

pub(super) struct WithoutInterface(pub(super) Connection);

impl NetworkDriver for WithoutInterface {
    fn connection(&self) -> Connection {
        self.0
    }

    fn egress(&self) -> Egress {
        Egress::None
    }

    fn has_names(&self, _: &Network) -> bool {
        false
    }

    fn create_devices(&self, _: &Host, _: &Network) -> Result<()> {
        Ok(())
    }
}
