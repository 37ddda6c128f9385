//! Mutually authenticated TLS 1.3 between two devices.
//!
//! Each device presents its raw Ed25519 public key (RFC 7250) and signs the handshake. There are no certificates to
//! parse, issue or expire. Sessions are never resumed, so every connection is authenticated again.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use futures::{AsyncRead, AsyncWrite};
use libp2p::PeerId;
use libp2p::identity::{Keypair, PublicKey, ed25519};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption, UnbufferedClientConnection};
use rustls::crypto::ring::cipher_suite::{TLS13_AES_128_GCM_SHA256, TLS13_CHACHA20_POLY1305_SHA256};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, UnbufferedServerConnection};
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureAlgorithm, SignatureScheme, SupportedCipherSuite,
};

use super::channel::{Channel, Session};

/// What stands before the 32 bytes of an Ed25519 key in its DER form (RFC 8410).
const KEY_PREFIX: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// Both sides of the handshake.
#[derive(Clone)]
pub(crate) struct Tls {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

impl Tls {
    /// Sets it up with the device's key.
    ///
    /// # Errors
    /// If it is no Ed25519 key.
    pub(crate) fn new(keypair: &Keypair) -> Result<Self, Error> {
        let no_key = |error| Error::General(format!("Not an Ed25519 key: {error}"));
        let key = keypair.clone().try_into_ed25519().map_err(no_key)?;
        Self::showing(&key.public(), key, TLS13_AES_128_GCM_SHA256, has_fast_aes())
    }

    /// Shows a public key and signs with a secret one.
    fn showing(
        shown: &ed25519::PublicKey,
        key: ed25519::Keypair,
        aes: SupportedCipherSuite,
        fast_aes: bool,
    ) -> Result<Self, Error> {
        #[expect(
            deprecated,
            reason = "the post-quantum provider needs a second crypto library"
        )]
        let mut provider = ring::default_provider();
        provider.cipher_suites = vec![aes, TLS13_CHACHA20_POLY1305_SHA256];
        if !fast_aes {
            provider.cipher_suites.reverse();
        }
        let shown = [&KEY_PREFIX[..], &shown.to_bytes()].concat();
        let key = CertifiedKey::new(vec![CertificateDer::from(shown)], Arc::new(DeviceKey(key)));
        let key = Arc::new(key);
        let verifier = Arc::new(KeyOfDevice(provider.signature_verification_algorithms));
        let provider = Arc::new(provider);
        let versions = &[&rustls::version::TLS13];

        let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(versions)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&verifier) as Arc<dyn ServerCertVerifier>)
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(Arc::clone(&key))));
        client.resumption = Resumption::disabled();
        client.enable_sni = false;

        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(key)));
        server.send_tls13_tickets = 0;
        server.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        // Else the device that dials chooses, which may have instructions that this one lacks.
        server.ignore_client_order = !fast_aes;
        Ok(Self {
            client: Arc::new(client),
            server: Arc::new(server),
        })
    }

    /// Encrypts a connection that this device made.
    pub(crate) async fn connect<C>(self, socket: C) -> io::Result<(PeerId, Channel<C>)>
    where
        C: AsyncRead + AsyncWrite + Unpin,
    {
        // Names are for certificates; devices have none.
        let name = ServerName::from(std::net::IpAddr::from(Ipv4Addr::UNSPECIFIED));
        let session = UnbufferedClientConnection::new(self.client, name).map_err(io::Error::other)?;
        prove(socket, Box::new(session)).await
    }

    /// Encrypts a connection that the other device made.
    pub(crate) async fn accept<C>(self, socket: C) -> io::Result<(PeerId, Channel<C>)>
    where
        C: AsyncRead + AsyncWrite + Unpin,
    {
        let session = UnbufferedServerConnection::new(self.server).map_err(io::Error::other)?;
        prove(socket, Box::new(session)).await
    }
}

/// Shakes hands and returns whose key the other side proved.
async fn prove<C>(socket: C, session: Box<dyn Session>) -> io::Result<(PeerId, Channel<C>)>
where
    C: AsyncRead + AsyncWrite + Unpin,
{
    let channel = Channel::open(socket, session).await?;
    match channel.shown() {
        Some([shown]) => Ok((device_of(shown).map_err(io::Error::other)?, channel)),
        _ => Err(io::Error::other("The peer presented no key")),
    }
}

/// Whether the processor has instructions for AES-GCM. Without them ChaCha20 is several times as fast.
fn has_fast_aes() -> bool {
    #[cfg(target_arch = "x86_64")]
    return std::arch::is_x86_feature_detected!("aes") && std::arch::is_x86_feature_detected!("pclmulqdq");
    #[cfg(target_arch = "aarch64")]
    return std::arch::is_aarch64_feature_detected!("aes")
        && std::arch::is_aarch64_feature_detected!("pmull");
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    false
}

/// The key with which this device signs handshakes.
struct DeviceKey(ed25519::Keypair);

impl std::fmt::Debug for DeviceKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DeviceKey")
    }
}

impl SigningKey for DeviceKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let signer = || Box::new(Self(self.0.clone())) as Box<dyn Signer>;
        offered.contains(&SignatureScheme::ED25519).then(signer)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ED25519
    }
}

impl Signer for DeviceKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        Ok(self.0.sign(message))
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ED25519
    }
}

/// Accepts whoever proves the key that it shows. Which devices may do what is decided above, by that key.
#[derive(Debug)]
struct KeyOfDevice(WebPkiSupportedAlgorithms);

impl KeyOfDevice {
    fn check(shown: &CertificateDer<'_>, more: &[CertificateDer<'_>]) -> Result<(), Error> {
        if !more.is_empty() {
            return Err(CertificateError::BadEncoding.into());
        }
        device_of(shown).map(|_| ())
    }

    fn verify(
        &self,
        handshake: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        device_of(shown)?;
        let key = SubjectPublicKeyInfoDer::from(shown.as_ref());
        verify_tls13_signature_with_raw_key(handshake, &key, signed, &self.0)
    }
}

/// Returns the device whose key this is. Only the one DER form of an Ed25519 key is taken.
fn device_of(shown: &CertificateDer<'_>) -> Result<PeerId, Error> {
    let key = shown.strip_prefix(&KEY_PREFIX).filter(|key| key.len() == 32);
    let key = key.and_then(|key| ed25519::PublicKey::try_from_bytes(key).ok());
    let key = key.ok_or(CertificateError::BadEncoding)?;
    Ok(PublicKey::from(key).to_peer_id())
}

impl ServerCertVerifier for KeyOfDevice {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Self::check(end_entity, intermediates).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.2 is not offered".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for KeyOfDevice {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Self::check(end_entity, intermediates).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.2 is not offered".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests;
