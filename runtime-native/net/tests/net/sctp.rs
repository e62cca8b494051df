//! Published SCTP ports. The test sends the first packet of a connection itself, as not all kernels have SCTP sockets.

use crate::common::*;
use creel_net::Protocol;
use creel_net::netns::Netns;
use std::io::Read;
use std::net::Ipv4Addr;
use std::os::fd::{FromRawFd, OwnedFd};

/// A raw socket for SCTP packets.
fn raw_socket(netns: &Netns) -> std::net::UdpSocket {
    let open = || {
        // SAFETY: the descriptor is owned at once.
        unsafe { OwnedFd::from_raw_fd(libc::socket(libc::AF_INET, libc::SOCK_RAW, libc::IPPROTO_SCTP)) }
    };
    let socket = std::net::UdpSocket::from(netns.run(open).unwrap());
    socket.set_read_timeout(Some(WAIT)).unwrap();
    socket
}

/// The checksum of SCTP (CRC-32C).
fn checksum(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0u32, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| {
            (crc >> 1) ^ (0x82f6_3b78 * (crc & 1))
        })
    })
}

/// A packet that opens a connection.
fn init(from: u16, to: u16) -> Vec<u8> {
    let mut packet = [&from.to_be_bytes()[..], &to.to_be_bytes(), &[0; 8]].concat();
    packet.extend([1, 0, 0, 20, 0, 0, 0, 7, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1]);
    let sum = checksum(&packet).to_le_bytes();
    packet[8..12].copy_from_slice(&sum);
    packet
}

#[test]
fn a_published_sctp_port_leads_to_its_container() {
    let world = World::new();
    let client = world.machine(9);
    let node = world.node(1);
    node.host().create_bridge(bridge("net-a", 1)).unwrap();
    let web = node.sandbox("web");
    let mut e = endpoint("web", "net-a", "", Ipv4Addr::new(172, 30, 1, 2));
    e.published = vec![publish(8080, 80, Protocol::Sctp)];
    node.host().connect(e).unwrap();
    let inside = raw_socket(&web);
    raw_socket(&client)
        .send_to(&init(5000, 8080), (node.address, 0))
        .unwrap();
    let mut packet = [0u8; 100];
    let n = std::fs::File::from(OwnedFd::from(inside))
        .read(&mut packet)
        .unwrap();
    assert_eq!(
        packet[20..24],
        [5000u16.to_be_bytes(), 80u16.to_be_bytes()].concat()
    );
    assert_eq!(packet[n - 20], 1);
}
