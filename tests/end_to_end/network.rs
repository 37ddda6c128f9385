//! Reaching other devices: addresses in tickets, and recovery from a crash in the network service.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::{AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _};
use libp2p::identity::Keypair;
use libp2p::swarm::SwarmEvent;
use libp2p::{Swarm, relay, swarm};
use p2p_sync_core::ticket::Ticket;
use p2p_sync_daemon_network::relay_transport;
use p2p_sync_tests::harness::{Device, Group, PATIENCE};

use crate::healing::{IN_SYNC, wait_for_log, wait_for_status};
use crate::settle_as_left;

/// Starts a relay whose reservations expire at `u64::MAX`, which overflows a timer in libp2p. Returns its address.
async fn start_faulty_relay() -> Result<String> {
    let expiry = [0x08, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
    let address = [0x12, 8, 4, 127, 0, 0, 1, 6, 0, 1];
    // A length, then `HopMessage { type: STATUS, reservation, status: OK }`.
    let response = [&[27, 0x08, 2, 0x1a, 21][..], &expiry, &address, &[0x28, 100]].concat();
    let key = Keypair::generate_ed25519();
    let config = swarm::Config::with_tokio_executor().with_idle_connection_timeout(Duration::from_secs(600));
    let (transport, local) = (relay_transport(&key, None)?, key.public().to_peer_id());
    let mut swarm = Swarm::new(transport, libp2p_stream::Behaviour::new(), local, config);
    let mut requests = swarm.behaviour().new_control().accept(relay::HOP_PROTOCOL_NAME)?;
    swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse()?)?;
    let address = loop {
        if let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await {
            break format!("{address}/p2p/{}", swarm.local_peer_id());
        }
    };
    tokio::spawn(swarm.for_each(async |_| {}));
    tokio::spawn(async move {
        while let Some((_, mut stream)) = requests.next().await {
            let response = response.clone();
            tokio::spawn(async move {
                stream.read_exact(&mut [0; 3]).await?;
                stream.write_all(&response).await?;
                stream.close().await
            });
        }
    });
    Ok(address)
}

#[test]
fn the_daemon_recovers_from_a_panic_in_a_connection_and_syncs_although_it_recurs() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let relay = runtime.block_on(start_faulty_relay())?;
    let mut group = Group::of(2)?;
    group[0].stop()?;
    group[0].start_with(&["--relay", &relay])?;
    wait_for_log(&mut group[0], "The network service stopped unexpectedly")?;
    group[0].wait("a second panic after the restart", PATIENCE, |device| {
        let log = fs::read_to_string(device.log_path())?;
        let (_, after) = log.split_once("Reopening").unwrap_or_default();
        Ok(after
            .contains("A connection crashed;")
            .then_some(())
            .ok_or(log.clone()))
    })?;
    wait_for_status(&mut group[0], &[IN_SYNC])?;
    group[0].write("after.txt", "after")?;
    settle_as_left(&group, 0)?;
    let log = fs::read_to_string(group[0].log_path())?;
    ensure!(log.matches("Reopening").count() == 1, "{log}");
    Ok(())
}

#[test]
fn a_ticket_with_a_given_address_leads_to_the_inviter() -> Result<()> {
    let [anna, ben] = [Device::started("anna")?, Device::started("ben")?];
    let plain = anna.ctl(["invite", "create"])?;
    ensure!(
        plain.stderr.contains("only private addresses"),
        "{}",
        plain.stderr
    );
    let invalid = anna.ctl(["invite", "create", "--address", "nas:port"])?;
    ensure!(invalid.stderr.contains("not a port number"), "{}", invalid.stderr);
    let invites = anna.ctl_json(["invite", "list", "--json"])?;
    ensure!(
        invites["invites"].as_array().map(Vec::len) == Some(1),
        "{invites}"
    );

    let address = anna.address().replace("/ip4/127.0.0.1/tcp/", "localhost:");
    let invite = anna.ctl_json(["invite", "create", "--json", "--address", &address])?;
    let mut ticket = Ticket::parse(invite["ticket"].as_str().context("a ticket")?)?;
    ticket.addresses.truncate(1);
    ensure!(ticket.addresses[0].contains("/localhost/"), "{ticket:?}");
    ben.join(&ticket.to_string())
}

#[test]
fn the_address_at_which_a_join_succeeded_survives_an_immediate_restart() -> Result<()> {
    let [mut anna, mut ben] = [Device::started("anna")?, Device::started("ben")?];
    let mut ticket = Ticket::parse(&anna.invite()?)?;
    ticket.addresses.clear();
    ben.ctl_ok(["peers", "connect", &anna.address()])?;
    ben.join(&ticket.to_string())?;
    ben.stop()?;
    // Only ben can reconnect the two.
    anna.stop()?;
    let _absent = fs::remove_file(anna.state().join("addresses"));
    anna.start()?;
    ben.start()?;
    let group = Group {
        devices: vec![anna, ben],
    };
    group[0].write("hello.txt", "hello")?;
    settle_as_left(&group, 0)?;
    Ok(())
}
