//! Stores a bucket's access key in the state directory, in a file that only the daemon's user can read.
//!
//! Its lines are `1`, the location as in the setting, the key's id, its secret, and its token. **A key is used only for the location
//! that it was given for.**

use std::path::Path;

use p2p_sync_folder::word_file;
use p2p_sync_vault::{Credentials, Error, Location};

use super::{LocationError, Place};

const FILE: &str = "vault-credentials";

pub(crate) fn store(state_dir: &Path, place: &Place) -> Result<(), LocationError> {
    let Place::Bucket(_, credentials) = place else {
        return Ok(());
    };
    let text = [
        b"1\n",
        &place.location().encode()[..],
        b"\n",
        credentials.parts().join("\n").as_bytes(),
    ]
    .concat();
    word_file::write(&state_dir.join(FILE), text)
        .map_err(|error| LocationError::Io(state_dir.to_owned(), error))
}

pub(super) fn load(state_dir: &Path, location: Location) -> Result<Place, Error> {
    let address = match &location {
        Location::Directory(path) => return Ok(Place::Directory(path.clone())),
        Location::Bucket(address) => address.clone(),
    };
    let text = std::fs::read_to_string(state_dir.join(FILE)).unwrap_or_default();
    let credentials = match Vec::from_iter(text.split('\n'))[..] {
        ["1", place, id, secret, token] if place.as_bytes() == location.encode() => {
            Credentials::new([id, secret, token]).ok()
        }
        _ => None,
    };
    let missing =
        || Error::Folder("Its access key is missing on this device; add the vault again".to_owned());
    Ok(Place::Bucket(address, credentials.ok_or_else(missing)?))
}

pub(super) fn delete(state_dir: &Path) {
    let path = state_dir.join(FILE);
    if path.exists()
        && let Err(error) = std::fs::remove_file(&path)
    {
        tracing::warn!(path = %path.display(), %error, "Cannot delete the access key of a former vault");
    }
}
