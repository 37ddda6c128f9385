//! Connection encryption: TLS 1.3, authenticated by the device key.

mod channel;
#[cfg(test)]
mod fuzzing;
mod tls;

pub(super) use self::channel::Channel;
pub(super) use self::tls::Tls;
