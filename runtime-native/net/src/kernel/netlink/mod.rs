//! Netlink messages, attributes, and a blocking socket for one network namespace.

mod message;
pub(crate) mod replies;
mod socket;

pub(crate) use message::{Attributes, Message, attributes, encode};
pub(crate) use socket::Socket;
