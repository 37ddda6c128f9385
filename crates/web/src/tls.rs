//! The certificate of the web UI's fixed address: the user's, or a generated one.
//!
//! The file `certificate.pem` starts with the line `p2p-sync web certificate 1` and a line with the expiry in Unix seconds. The
//! certificate and its key follow in PEM, so one rename replaces both.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, fs};

use p2p_sync_folder::word_file;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha2::{Digest as _, Sha256};

use super::password::write_private;
use crate::config::Web;

const FILE: &str = "certificate.pem";
const HEADER: &str = "p2p-sync web certificate 1";
const DAY: Duration = Duration::from_hours(24);
/// Days of validity. Apple's systems reject server certificates with more than 825.
const VALID_DAYS: u32 = 820;
/// A generated certificate is replaced if it is loaded with fewer days left.
const RENEW_DAYS: u32 = 30;

/// A certificate with its key.
#[derive(Clone)]
pub(super) struct Tls {
    pub(super) config: Arc<ServerConfig>,
    /// SHA-256, as browsers and `openssl x509 -fingerprint` show it.
    pub(super) fingerprint: String,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.fingerprint).finish()
    }
}

impl Tls {
    /// Reads the configured certificate, or else the one in `dir`, which is generated if necessary. Blocks. The error is a
    /// message for the user.
    pub(super) fn load(web: &Web, dir: &Path, now: SystemTime) -> Result<Self, String> {
        if let (Some(cert), Some(key)) = (&web.cert, &web.key) {
            let read = |path: &Path| {
                fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
            };
            let (cert_name, key_name) = (cert.display(), key.display());
            return Self::parse(&read(cert)?, &read(key)?)
                .map_err(|why| format!("cannot use {cert_name} with {key_name}: {why}"));
        }
        let path = dir.join(FILE);
        let unusable = |why: &dyn fmt::Display| {
            format!(
                "cannot use {} ({why}); delete it to get a new certificate",
                path.display()
            )
        };
        let mut stored = word_file::read(&path).map_err(|error| unusable(&error))?;
        if let Some(text) = &stored {
            let expiry = expiry(text).ok_or_else(|| unusable(&"damaged, or written by a newer release"))?;
            if expiry < seconds(now + DAY * RENEW_DAYS) {
                stored = None;
            }
        }
        let text = match stored {
            Some(text) => text,
            None => {
                let text =
                    generate(web, now).map_err(|error| format!("cannot generate a certificate: {error}"))?;
                write_private(dir, FILE, &text)
                    .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
                tracing::info!("Generated a self-signed certificate for the web UI");
                text
            }
        };
        Self::parse(text.as_bytes(), text.as_bytes()).map_err(|why| unusable(&why))
    }

    fn parse(cert: &[u8], key: &[u8]) -> Result<Self, String> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(cert).collect();
        let chain = chain.unwrap_or_default();
        let digest = Sha256::digest(chain.first().ok_or("found no certificate in PEM format")?);
        let key = PrivateKeyDer::from_pem_slice(key)
            .map_err(|_| "found no unencrypted private key in PEM format")?;
        let mut config =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_safe_default_protocol_versions()
                .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
                .map_err(|error| match error {
                    rustls::Error::InconsistentKeys(_) => {
                        "the key does not belong to the certificate".to_owned()
                    }
                    error => error.to_string(),
                })?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let pairs: Vec<String> = digest.iter().map(|byte| format!("{byte:02X}")).collect();
        Ok(Self {
            config: Arc::new(config),
            fingerprint: pairs.join(":"),
        })
    }
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn expiry(text: &str) -> Option<u64> {
    let mut lines = text.lines();
    lines.next().filter(|line| *line == HEADER)?;
    lines.next()?.parse().ok()
}

/// Returns the text of the file.
fn generate(web: &Web, now: SystemTime) -> Result<String, rcgen::Error> {
    let mut names = web.own_names();
    names.extend(web.public_urls.iter().map(|url| url.host.clone()));
    names.extend(super::access::addresses(web).iter().map(ToString::to_string));
    let mut params = CertificateParams::new(names)?;
    let subject = format!("p2p-sync on {}", web.host_name);
    params.distinguished_name.push(DnType::CommonName, subject);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    // A day early, for clients whose clocks are behind.
    let start = Duration::from_secs(seconds(now)).saturating_sub(DAY);
    let end = start + DAY * VALID_DAYS;
    params.not_before = date_time_ymd(1970, 1, 1) + start;
    params.not_after = date_time_ymd(1970, 1, 1) + end;
    let key = KeyPair::generate()?;
    let cert = params.self_signed(&key)?.pem();
    Ok(format!(
        "{HEADER}\n{}\n{cert}{}",
        end.as_secs(),
        key.serialize_pem()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_certificate_is_kept_until_it_is_about_to_expire() {
        let (dir, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
        let load = |days: u32| Tls::load(&Web::default(), dir.path(), now + DAY * days);
        let first = load(0).unwrap().fingerprint;
        assert_eq!(load(700).unwrap().fingerprint, first);
        assert_ne!(load(800).unwrap().fingerprint, first);
        fs::write(dir.path().join(FILE), "p2p-sync web certificate 2\n0\n").unwrap();
        assert!(load(0).unwrap_err().contains("newer release"));
    }

    #[test]
    fn mistakes_in_the_users_files_are_named() {
        let [one, other] = [(); 2].map(|()| generate(&Web::default(), SystemTime::now()).unwrap());
        let parse = |cert: &str, key: &str| Tls::parse(cert.as_bytes(), key.as_bytes());
        assert!(parse(&one.replace('\n', "\r\n"), &one).is_ok());
        assert!(parse(&one, &other).unwrap_err().contains("does not belong"));
        assert!(parse("", &one).unwrap_err().contains("no certificate"));
        assert!(
            parse(&one, "")
                .unwrap_err()
                .contains("no unencrypted private key")
        );
    }
}
