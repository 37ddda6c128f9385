//! The upper bound: a bare stream with p2p-sync's network stack, hashing and writes, and nothing else.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use p2p_sync_core::content::{CHUNK_SIZE, hash_chunk};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_daemon_network::{NetworkCommand, NetworkConfig, NetworkEvent, NetworkHandle, NetworkService};
use tempfile::TempDir;

use super::{Row, traffic};
use crate::harness::{Usage, fill_file};

/// Chunks that wait between a file and the stream, at either end.
const AHEAD: usize = 4;

/// Sends a file from one end to the other within this process.
pub(super) fn row(below: &Path, size: u64) -> Result<Row> {
    let dir = TempDir::new_in(below).context("Making a directory")?;
    let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
    fill_file(&from, size, 1)?;
    File::open(&from)?.sync_all()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (first, mut second) = runtime.block_on(connect())?;
    let (before, traffic_before) = (Usage::of(std::process::id())?, traffic()?);
    let began = Instant::now();
    runtime.block_on(async {
        let receiving = async {
            let stream = stream_of(&mut second.handle).await?;
            receive(stream, &to, size).await
        };
        let sending = async {
            let stream = first.handle.streams.open(second.device).await?;
            send(stream, &from, size).await
        };
        tokio::try_join!(sending, receiving)
    })?;
    let wall = began.elapsed();
    let after = Usage::of(std::process::id())?;
    ensure!(fs::metadata(&to)?.len() == size, "The file is not whole");
    // The receiver is done before the sender's network is.
    runtime.shutdown_timeout(Duration::from_secs(1));
    Ok(Row {
        program: "bare stream".to_owned(),
        work: "large file".to_owned(),
        bytes: size,
        files: 1,
        wall,
        cpu: after.cpu.saturating_sub(before.cpu),
        rss_peak_bytes: after.rss_peak_bytes,
        figures: Vec::new(),
        rss_after: Vec::new(),
        traffic_bytes: Some(traffic()?.saturating_sub(traffic_before)),
        latency: None,
    })
}

struct End {
    device: DeviceId,
    handle: NetworkHandle,
}

/// Starts two devices that take each other for members, and connects them.
async fn connect() -> Result<(End, End)> {
    let mut ends = Vec::new();
    for byte in [1, 2] {
        let key = ed25519_dalek::SigningKey::from_bytes(&[byte; 32]);
        let device = DeviceId::from_slice(key.verifying_key().as_bytes()).context("A key is an id")?;
        let (service, handle) = NetworkService::new(NetworkConfig {
            secret: [byte; 32],
            listen: vec!["/ip4/127.0.0.1/tcp/0".parse().context("Reading an address")?],
            fallback_port: false,
            mdns: false,
            trust_lan: false,
        })?;
        tokio::spawn(service.run());
        ends.push(End { device, handle });
    }
    let members: BTreeSet<DeviceId> = ends.iter().map(|end| end.device).collect();
    for end in &ends {
        let command = NetworkCommand::Members(members.clone());
        end.handle.commands.send(command).await?;
    }
    let (Some(mut second), Some(mut first)) = (ends.pop(), ends.pop()) else {
        bail!("There are two ends");
    };
    let address = loop {
        if let Some(NetworkEvent::Listening(address)) = second.handle.events.recv().await {
            break address.to_string();
        }
    };
    first
        .handle
        .commands
        .send(NetworkCommand::Dial { address })
        .await?;
    for end in [&mut first, &mut second] {
        while !matches!(
            end.handle.events.recv().await.context("The network ended")?,
            NetworkEvent::Connected { member: true, .. }
        ) {}
    }
    Ok((first, second))
}

async fn stream_of(handle: &mut NetworkHandle) -> Result<impl AsyncRead + Unpin> {
    loop {
        if let NetworkEvent::Stream { stream, .. } =
            handle.events.recv().await.context("The network ended")?
        {
            return Ok(stream);
        }
    }
}

fn len_of(size: u64, index: u64) -> usize {
    usize::try_from((size - index * CHUNK_SIZE).min(CHUNK_SIZE)).unwrap_or(usize::MAX)
}

async fn send(mut stream: impl AsyncWrite + Unpin, path: &Path, size: u64) -> Result<()> {
    let file = File::open(path)?;
    let (filled, mut chunks) = tokio::sync::mpsc::channel(AHEAD);
    let (free, mut empty) = tokio::sync::mpsc::channel::<Vec<u8>>(AHEAD);
    let reading = tokio::task::spawn_blocking(move || -> Result<()> {
        for index in 0..size.div_ceil(CHUNK_SIZE) {
            let mut chunk = empty.try_recv().unwrap_or_default();
            chunk.resize(len_of(size, index), 0);
            file.read_exact_at(&mut chunk, index * CHUNK_SIZE)?;
            std::hint::black_box(hash_chunk(size, index, &chunk));
            filled.blocking_send(chunk)?;
        }
        Ok(())
    });
    while let Some(chunk) = chunks.recv().await {
        stream.write_all(&chunk).await?;
        // The reader may be done.
        let _ = free.try_send(chunk);
    }
    stream.close().await?;
    reading.await?
}

async fn receive(mut stream: impl AsyncRead + Unpin, path: &Path, size: u64) -> Result<()> {
    let file = File::create(path)?;
    let (filled, mut chunks) = tokio::sync::mpsc::channel::<(u64, Vec<u8>)>(AHEAD);
    let (free, mut empty) = tokio::sync::mpsc::channel::<Vec<u8>>(AHEAD);
    let writing = tokio::task::spawn_blocking(move || -> Result<()> {
        while let Some((index, chunk)) = chunks.blocking_recv() {
            std::hint::black_box(hash_chunk(size, index, &chunk));
            file.write_all_at(&chunk, index * CHUNK_SIZE)?;
            let _ = free.try_send(chunk);
        }
        Ok(file.sync_all()?)
    });
    for index in 0..size.div_ceil(CHUNK_SIZE) {
        let mut chunk = empty.try_recv().unwrap_or_default();
        chunk.resize(len_of(size, index), 0);
        stream.read_exact(&mut chunk).await?;
        filled.send((index, chunk)).await?;
    }
    drop(filled);
    writing.await?
}
