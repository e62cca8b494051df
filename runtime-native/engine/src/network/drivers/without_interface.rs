//! The drivers `host` and `null`.

use creel_net::Host;

use super::{Connection, NetworkDriver, WayOut};
use crate::error::Result;
use crate::proto::Network;

pub(super) struct WithoutInterface(pub(super) Connection);

impl NetworkDriver for WithoutInterface {
    fn connection(&self) -> Connection {
        self.0
    }

    fn way_out(&self) -> WayOut {
        WayOut::None
    }

    fn has_names(&self, _: &Network) -> bool {
        false
    }

    fn create_devices(&self, _: &Host, _: &Network) -> Result<()> {
        Ok(())
    }
}
