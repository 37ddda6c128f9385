//! `[web]`: the web UI's fixed address.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use p2p_sync_daemon_web::{Network, Origin, Web};

use super::listen::socket_address;
use super::mistakes::Mistakes;
use super::paths::Environment;
use super::{ConfigError, layer};

/// Checks each key by itself; [`check`] checks their combination.
pub(super) fn read(web: &layer::Web, environment: &Environment, mistakes: &mut Mistakes) -> Option<Web> {
    let file = |path: &Option<PathBuf>| {
        let path = path.as_deref().filter(|path| *path != Path::new(""));
        Ok(path.map(|path| environment.absolute(path)).transpose()?)
    };
    let listen = mistakes.take(listen(web.listen.as_deref()));
    let (cert, key) = (mistakes.take(file(&web.cert)), mistakes.take(file(&web.key)));
    let urls = mistakes.take(each("web.public_urls", web.public_urls.as_deref(), Origin::parse));
    let proxies = web.trusted_proxies.as_deref();
    let proxies = mistakes.take(each("web.trusted_proxies", proxies, Network::parse));
    let host_name = environment.host_name.trim().split('.').next();
    Some(Web {
        listen: listen?,
        tls: web.tls,
        cert: cert?,
        key: key?,
        public_urls: urls?,
        trusted_proxies: proxies?,
        add_folders: web.add_folders.unwrap_or(true),
        host_name: host_name.unwrap_or_default().to_ascii_lowercase(),
    })
}

pub(super) fn check(web: &Web) -> Result<(), ConfigError> {
    let (key, why) = match (&web.cert, &web.key, web.tls) {
        (Some(_), None, _) => ("web.cert", "also set web.key, the file with the private key"),
        (None, Some(_), _) => ("web.key", "also set web.cert, the file with the certificate"),
        (Some(_), Some(_), Some(false)) => ("web.tls", "is false, but web.cert is set; remove one of them"),
        _ => return Ok(()),
    };
    let why = why.to_owned();
    Err(ConfigError::Value { key, why })
}

pub(super) fn listen(text: Option<&str>) -> Result<Option<SocketAddr>, ConfigError> {
    let Some(text) = text.map(str::trim).filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    match socket_address(text) {
        Some(address) if address.port() != 0 => Ok(Some(address)),
        _ => Err(ConfigError::Value {
            key: "web.listen",
            why: format!(
                "{text:?} is not an IP address and port like \"0.0.0.0:22080\" or \"127.0.0.1:22080\""
            ),
        }),
    }
}

fn each<T>(
    key: &'static str,
    list: Option<&[String]>,
    parse: fn(&str) -> Result<T, String>,
) -> Result<Vec<T>, ConfigError> {
    let values = list.unwrap_or_default().iter().map(|text| parse(text.trim()));
    values
        .collect::<Result<_, _>>()
        .map_err(|why| ConfigError::Value { key, why })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_needs_an_ip_and_a_port() {
        for bad in ["22080", ":22080", "nas:22080", "0.0.0.0", "0.0.0.0:0"] {
            assert!(listen(Some(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_certificate_needs_its_key_and_tls() {
        let mut web = Web {
            cert: Some("/cert.pem".into()),
            ..Web::default()
        };
        assert!(check(&web).unwrap_err().to_string().contains("also set web.key"));
        web.key = Some("/key.pem".into());
        assert!(check(&web).is_ok());
        web.tls = Some(false);
        assert!(check(&web).is_err());
    }
}
