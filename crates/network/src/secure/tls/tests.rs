use futures::{AsyncReadExt, AsyncWriteExt, FutureExt};
use rustls::crypto::CipherSuiteCommon;
use rustls::{CipherSuite, Tls13CipherSuite};
use tokio::io::DuplexStream;
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};

use super::*;

type Pipe = Compat<DuplexStream>;
type Opened = io::Result<(PeerId, Channel<Pipe>)>;

fn tls(keypair: &Keypair) -> Tls {
    Tls::new(keypair).unwrap()
}

fn with_aes(aes: SupportedCipherSuite, fast_aes: bool) -> Tls {
    let key = ed25519::Keypair::generate();
    Tls::showing(&key.public(), key, aes, fast_aes).unwrap()
}

/// Connects the first to the second by a line that takes so many bytes at once.
async fn connect(dialer: Tls, listener: Tls, room: usize) -> (Opened, Opened) {
    let (near, far) = tokio::io::duplex(room);
    tokio::join!(dialer.connect(near.compat()), listener.accept(far.compat()))
}

async fn connected(room: usize) -> (Channel<Pipe>, Channel<Pipe>) {
    let keys = [Keypair::generate_ed25519(), Keypair::generate_ed25519()];
    let (near, far) = connect(tls(&keys[0]), tls(&keys[1]), room).await;
    let ((far_id, near), (near_id, far)) = (near.unwrap(), far.unwrap());
    assert_eq!([near_id, far_id], keys.map(|key| key.public().to_peer_id()));
    (near, far)
}

fn some_bytes(len: usize) -> Vec<u8> {
    (0..len)
        .map(|at| (at.wrapping_mul(2_654_435_761) >> 13).to_le_bytes()[0])
        .collect()
}

/// Sends in pieces of all kinds of lengths, with a flush now and then.
async fn send(mut writer: impl AsyncWrite + Unpin, bytes: &[u8]) {
    let mut rest = bytes;
    for round in 0.. {
        let (piece, more) = rest.split_at(rest.len().min([12, 65_524, 1, 16_384, 200_000][round % 5]));
        writer.write_all(piece).await.unwrap();
        if round % 3 == 0 {
            writer.flush().await.unwrap();
        }
        rest = more;
        if rest.is_empty() {
            return writer.close().await.unwrap();
        }
    }
}

async fn receive(mut reader: impl AsyncRead + Unpin) -> Vec<u8> {
    let mut received = Vec::new();
    let mut buffer = vec![0; 70_000];
    for round in 0.. {
        let room = [12, 65_524, 5, 70_000][round % 4];
        match reader.read(&mut buffer[..room]).await.unwrap() {
            0 => break,
            count => received.extend_from_slice(&buffer[..count]),
        }
    }
    received
}

#[tokio::test]
async fn bytes_arrive_whole_in_both_directions_at_once() {
    for room in [700, 1 << 20] {
        let (near, far) = connected(room).await;
        exchange(near, far).await;
    }
}

/// A key may encrypt only so much: of AES-GCM's, a quarter of a terabyte.
#[tokio::test]
async fn keys_are_renewed_before_they_are_spent() {
    let aes = TLS13_AES_128_GCM_SHA256.tls13().unwrap();
    let short_lived = Box::leak(Box::new(Tls13CipherSuite {
        common: CipherSuiteCommon {
            confidentiality_limit: 9,
            ..aes.common
        },
        ..*aes
    }));
    let short_lived = || with_aes(SupportedCipherSuite::Tls13(short_lived), true);
    let (near, far) = connect(short_lived(), short_lived(), 1 << 16).await;
    exchange(near.unwrap().1, far.unwrap().1).await;
}

async fn exchange(near: Channel<Pipe>, far: Channel<Pipe>) {
    let (near_reader, near_writer) = near.split();
    let (far_reader, far_writer) = far.split();
    let (there, back) = (some_bytes(3_000_001), some_bytes(2_000_003));
    let (_, _, at_far, at_near) = tokio::join!(
        send(near_writer, &there),
        send(far_writer, &back),
        receive(far_reader),
        receive(near_reader),
    );
    assert!(at_far == there && at_near == back);
}

#[tokio::test]
async fn nothing_is_queued_behind_what_the_line_has_not_taken() {
    let (mut near, mut far) = connected(700).await;
    near.write_all(&[1; 2000]).await.unwrap();
    assert!(near.flush().now_or_never().is_none());
    assert!(near.write(&[2]).now_or_never().is_none());
    let mut received = [0; 2000];
    tokio::try_join!(near.write_all(&[2]), far.read_exact(&mut received)).unwrap();
}

#[tokio::test]
async fn bytes_arrive_whole_from_the_beginning_of_a_page() {
    let (mut near, far) = connected(1 << 20).await;
    let bytes = some_bytes(70_000);
    let bytes = &bytes[bytes.as_ptr().align_offset(4096)..];
    near.write_all(bytes).await.unwrap();
    near.close().await.unwrap();
    assert!(receive(far).await == bytes);
}

#[tokio::test]
async fn a_line_that_is_cut_is_no_end() {
    let (mut near, mut far) = connected(1 << 16).await;
    near.write_all(b"half").await.unwrap();
    near.flush().await.unwrap();
    drop(near);
    let mut received = [0; 4];
    far.read_exact(&mut received).await.unwrap();
    let error = far.read(&mut received).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn nobody_passes_for_a_device_whose_key_he_lacks() {
    let victim = ed25519::Keypair::generate().public();
    let liar = || {
        let key = ed25519::Keypair::generate();
        Tls::showing(&victim, key, TLS13_AES_128_GCM_SHA256, true).unwrap()
    };
    let honest = Keypair::generate_ed25519();
    let (_, listener) = connect(liar(), tls(&honest), 1 << 16).await;
    assert!(listener.is_err());
    let (dialer, _) = connect(tls(&honest), liar(), 1 << 16).await;
    assert!(dialer.is_err());
}

#[tokio::test]
async fn a_device_without_instructions_for_aes_is_not_made_to_use_it() {
    for (dialer, listener, expected) in [
        (true, true, CipherSuite::TLS13_AES_128_GCM_SHA256),
        (true, false, CipherSuite::TLS13_CHACHA20_POLY1305_SHA256),
        (false, true, CipherSuite::TLS13_CHACHA20_POLY1305_SHA256),
    ] {
        let [dialer, listener] =
            [dialer, listener].map(|fast_aes| with_aes(TLS13_AES_128_GCM_SHA256, fast_aes));
        let (near, far) = connect(dialer, listener, 1 << 16).await;
        assert_eq!(near.unwrap().1.cipher_suite(), Some(expected));
        assert_eq!(far.unwrap().1.cipher_suite(), Some(expected));
    }
}
