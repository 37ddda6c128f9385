//! The certificate of the web UI's fixed address: the user's, or a generated one.
//!
//! The file `certificate.pem` starts with the line `p2p-sync web certificate 1` and a line with the expiry in Unix seconds. The
//! certificate and its key follow in PEM, so one rename replaces both.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, fs};

use p2p_sync_folder::word_file;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::ParsedCertificate;
use sha2::{Digest as _, Sha256};
use yasna::models::{GeneralizedTime, UTCTime};

use super::password::write_private;
use crate::http::config::Web;

const FILE: &str = "certificate.pem";
const HEADER: &str = "p2p-sync web certificate 1";
const DAY: Duration = Duration::from_hours(24);
/// Days of validity. Apple's systems reject server certificates with more than 825.
const VALID_DAYS: u32 = 820;
/// A generated certificate is replaced if it is loaded with fewer days left.
const RENEW_DAYS: u32 = 30;
/// The longest warning before the expiry of a configured certificate.
const WARNING_SECONDS: i64 = 14 * 24 * 3600;

/// A certificate with its key.
#[derive(Clone)]
pub(crate) struct Tls {
    pub(crate) config: Arc<ServerConfig>,
    /// SHA-256, as browsers and `openssl x509 -fingerprint` show it.
    pub(crate) fingerprint: String,
    /// The period of validity in Unix seconds, if it can be read.
    validity: Option<[i64; 2]>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.fingerprint).finish()
    }
}

impl Tls {
    /// Reads the configured certificate, or else the one in `dir`, which is generated if necessary. Blocks. The error is a
    /// message for the user.
    pub(crate) fn load(web: &Web, dir: &Path, now: SystemTime) -> Result<Self, String> {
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
            if expiry < seconds(now + DAY * RENEW_DAYS) || lacks_public_name(text, web) {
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

    /// Returns a warning if the certificate has expired, or if its renewal is overdue.
    pub(crate) fn expiry_warning(&self, now: SystemTime) -> Option<String> {
        let [start, end] = self.validity?;
        let left = end - i64::try_from(seconds(now)).ok()?;
        let date = jiff::Timestamp::from_second(end).ok()?.strftime("%Y-%m-%d");
        let verb = if left < 0 { "expired" } else { "expires" };
        // Short-lived certificates are renewed when a third of their time is left.
        (left < WARNING_SECONDS.min((end - start) / 6))
            .then(|| format!("The web UI's certificate {verb} on {date}; renew the file in [web] cert"))
    }

    fn parse(cert: &[u8], key: &[u8]) -> Result<Self, String> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(cert).collect();
        let chain = chain.unwrap_or_default();
        let digest = Sha256::digest(chain.first().ok_or("found no certificate in PEM format")?);
        let validity = chain.first().and_then(|cert| validity(cert));
        let key = PrivateKeyDer::from_pem_slice(key)
            .map_err(|_| "found no unencrypted private key in PEM format")?;
        #[expect(
            deprecated,
            reason = "the post-quantum provider needs a second crypto library"
        )]
        let mut config =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_protocol_versions(&[&rustls::version::TLS13])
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
            validity,
        })
    }
}

/// Reads `notBefore` and `notAfter` of an X.509 v3 certificate.
fn validity(cert: &[u8]) -> Option<[i64; 2]> {
    let field = |der: &[u8], index: usize| {
        let fields = yasna::parse_der(der, |reader| reader.collect_sequence_of(|field| field.read_der()));
        fields.ok()?.into_iter().nth(index)
    };
    let period = field(&field(cert, 0)?, 4)?;
    let time = |index| {
        let der = field(&period, index)?;
        let short = yasna::decode_der(&der).map(|time: UTCTime| *time.datetime());
        let time = short.or_else(|_| yasna::decode_der(&der).map(|time: GeneralizedTime| *time.datetime()));
        Some(time.ok()?.unix_timestamp())
    };
    Some([time(0)?, time(1)?])
}

/// Returns whether a host in `public_urls` is missing from a certificate. Addresses and host names that change by themselves do
/// not count, because users have to trust each new certificate again.
fn lacks_public_name(pem: &str, web: &Web) -> bool {
    let Ok(der) = CertificateDer::from_pem_slice(pem.as_bytes()) else {
        return false;
    };
    let mut names = web
        .public_urls
        .iter()
        .filter_map(|url| ServerName::try_from(url.host.as_str()).ok());
    ParsedCertificate::try_from(&der)
        .is_ok_and(|cert| names.any(|name| verify_server_name(&cert, &name).is_err()))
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
    names.extend(
        web.public_urls
            .iter()
            .map(|url| url.host.trim_end_matches('.').to_owned()),
    );
    names.extend(addresses(web).iter().map(ToString::to_string));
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

/// Returns the IP addresses at which the listener can be reached. For a wildcard, these are the interfaces' current ones.
pub(crate) fn addresses(web: &Web) -> Vec<IpAddr> {
    let Some(wildcard) = web
        .listen
        .map(|address| address.ip())
        .filter(IpAddr::is_unspecified)
    else {
        return web.listen.iter().map(SocketAddr::ip).collect();
    };
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let usable = interfaces.iter().filter(|interface| !interface.is_link_local());
    let mut addresses: Vec<IpAddr> = usable.map(if_addrs::Interface::ip).collect();
    addresses.retain(|ip| ip.is_ipv4() || wildcard.is_ipv6());
    addresses.sort_by_key(|ip| (ip.is_loopback(), *ip));
    addresses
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
    fn a_new_public_name_gets_a_new_certificate_once() {
        let (dir, mut web) = (tempfile::tempdir().unwrap(), Web::default());
        let load = |web: &Web| Tls::load(web, dir.path(), SystemTime::now()).unwrap().fingerprint;
        for host in ["Sync.example.org", "192.0.2.7", "[2001:db8::1]:8"] {
            let before = load(&web);
            web.public_urls
                .extend(crate::http::config::Origin::of_authority(true, host));
            let after = load(&web);
            assert_ne!(before, after, "{host}");
            assert_eq!(load(&web), after, "{host}");
        }
    }

    #[test]
    fn an_expiring_certificate_is_reported_with_its_date() {
        // From 2050 on, dates have another encoding.
        for (day, date) in [(10_000, "1999-08-16"), (30_000, "2054-05-19")] {
            let made = UNIX_EPOCH + DAY * day;
            let text = generate(&Web::default(), made).unwrap();
            let tls = Tls::parse(text.as_bytes(), text.as_bytes()).unwrap();
            let warning = |days: u32| tls.expiry_warning(made + DAY * days).unwrap_or_default();
            assert_eq!(warning(800), "");
            assert!(
                warning(810).contains(&format!("expires on {date}")),
                "{}",
                warning(810)
            );
            assert!(warning(830).contains("expired on"));
        }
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
