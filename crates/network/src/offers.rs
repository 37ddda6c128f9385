//! `/p2p-sync/offer`: a member of one folder offers this device another folder, or ends an offer.
//!
//! The sender opens a stream, writes a message and closes its half. The receiver answers with one byte once it has stored it.
//!
//! | Version | Message |
//! |---|---|
//! | 1 | name length `u8`, name, ticket |
//! | 2 | lines of UTF-8: `offer`, name, role, ticket and label; or `withdraw` or `decline`, and the invite's public key in hexadecimal |

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use std::io;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use libp2p::{PeerId, Stream};
use p2p_sync_core::access::Role;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::{MAX_TEXT_LEN, Ticket};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::identity::device_of;

/// How long one offer may take. Offers are received one at a time.
const PATIENCE: Duration = Duration::from_secs(10);
const MAX_LEN: u64 = 1024 + MAX_TEXT_LEN as u64;

/// An offer to join a folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The folder's name on the sender; not validated.
    pub name: String,
    pub ticket: Ticket,
    /// For display; not validated. Version 1 has neither.
    pub label: String,
    pub role: Option<Role>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    Offer(Offer),
    /// The invite with this public key was revoked.
    Withdrawal(String),
    /// The recipient does not want it.
    Refusal(String),
}

/// A message, its sender, and the channel that confirms that it was stored.
pub type Received = (DeviceId, Message, oneshot::Sender<()>);

impl Message {
    /// Returns `None` if version 1 cannot express it.
    pub(super) fn to_v1(&self) -> Option<Vec<u8>> {
        let Self::Offer(Offer { name, ticket, .. }) = self else {
            return None;
        };
        Some(
            [
                &[u8::try_from(name.len()).ok()?],
                name.as_bytes(),
                ticket.to_string().as_bytes(),
            ]
            .concat(),
        )
    }

    pub(super) fn to_v2(&self) -> Vec<u8> {
        match self {
            Self::Offer(Offer {
                name,
                ticket,
                label,
                role,
            }) => format!(
                "offer\n{name}\n{}\n{ticket}\n{label}",
                role.map_or("", Role::as_str)
            ),
            Self::Refusal(invite) => format!("decline\n{invite}"),
            Self::Withdrawal(invite) => format!("withdraw\n{invite}"),
        }
        .into_bytes()
    }

    pub(super) fn from_v1(bytes: &[u8]) -> Option<Self> {
        let (length, rest) = bytes.split_first()?;
        let (name, ticket) = rest.split_at_checked(usize::from(*length))?;
        Some(Self::Offer(Offer {
            name: str::from_utf8(name).ok()?.to_owned(),
            ticket: Ticket::parse(str::from_utf8(ticket).ok()?).ok()?,
            label: String::new(),
            role: None,
        }))
    }

    pub(super) fn from_v2(bytes: &[u8]) -> Option<Self> {
        let lines: Vec<&str> = str::from_utf8(bytes).ok()?.splitn(5, '\n').collect();
        match lines[..] {
            ["offer", name, role, ticket, label] => Some(Self::Offer(Offer {
                name: name.to_owned(),
                ticket: Ticket::parse(ticket).ok()?,
                label: label.to_owned(),
                role: [Role::Viewer, Role::Editor, Role::Admin, Role::Owner]
                    .into_iter()
                    .find(|it| it.as_str() == role),
            })),
            ["decline", invite] if invite.len() == 64 => Some(Self::Refusal(invite.to_owned())),
            ["withdraw", invite] if invite.len() == 64 => Some(Self::Withdrawal(invite.to_owned())),
            _ => None,
        }
    }
}

/// Sends a message, and returns when the other device has stored it.
pub(super) async fn send(mut stream: impl AsyncRead + AsyncWrite + Unpin, message: &[u8]) -> io::Result<()> {
    let exchange = async {
        stream.write_all(message).await?;
        stream.close().await?;
        stream.read_exact(&mut [0]).await
    };
    timeout(PATIENCE, exchange).await?
}

/// Passes inbound offers on. Only members can open these streams.
pub(super) async fn receive(
    mut incoming: impl futures::Stream<Item = (PeerId, Stream)> + Unpin,
    parse: fn(&[u8]) -> Option<Message>,
    sink: mpsc::Sender<Received>,
) {
    while let Some((peer, mut stream)) = incoming.next().await {
        let exchange = async {
            let mut bytes = Vec::new();
            (&mut stream).take(MAX_LEN).read_to_end(&mut bytes).await.ok()?;
            let (stored, is_stored) = oneshot::channel();
            sink.send((device_of(&peer).ok()?, parse(&bytes)?, stored))
                .await
                .ok()?;
            is_stored.await.ok()?;
            stream.write_all(&[0]).await.ok()?;
            stream.close().await.ok()
        };
        if !matches!(timeout(PATIENCE, exchange).await, Ok(Some(()))) {
            tracing::debug!(%peer, "Dropped an offer");
        }
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ids::GroupId;

    use super::*;

    #[test]
    fn only_a_complete_offer_is_accepted() {
        let ticket = Ticket::new(GroupId::new([1; 32]), [2; 32], []);
        let bytes = [b"\x04work", ticket.to_string().as_bytes()].concat();
        let (name, label) = ("work".to_owned(), String::new());
        let offer = Message::Offer(Offer {
            name,
            ticket,
            label,
            role: None,
        });
        assert_eq!(offer.to_v1().as_ref(), Some(&bytes));
        assert_eq!(Message::from_v1(&bytes), Some(offer));
        assert!((0..bytes.len()).all(|length| Message::from_v1(&bytes[..length]).is_none()));
    }

    #[test]
    fn version_2_carries_any_label_and_withdrawals() {
        let ticket = Ticket::new(GroupId::new([1; 32]), [2; 32], []);
        let (name, label, key) = ("tax".to_owned(), "T\u{e4}x\n2026".to_owned(), "ab".repeat(32));
        for (text, message) in [
            (
                format!("offer\ntax\nviewer\n{ticket}\n{label}"),
                Message::Offer(Offer {
                    name,
                    ticket,
                    label,
                    role: Some(Role::Viewer),
                }),
            ),
            (format!("decline\n{key}"), Message::Refusal(key.clone())),
            (format!("withdraw\n{key}"), Message::Withdrawal(key)),
        ] {
            assert_eq!(message.to_v2(), text.as_bytes());
            assert_eq!(Message::from_v2(text.as_bytes()), Some(message));
            assert_eq!(Message::from_v2(&text.as_bytes()[..40]), None);
        }
    }
}
