//! Reads the recovery phrase, which a vault requires. `syncctl recovery show` writes it only to a terminal.

use anyhow::{Result, anyhow};
use bip39::{Language, Mnemonic};
use p2p_sync_proto::v1::recovery_service_client::RecoveryServiceClient;
use p2p_sync_proto::{FOLDER_METADATA, v1};
use tonic::Request;
use tonic::transport::Endpoint;

use super::Device;

impl Device {
    /// Returns the recovery phrase of a named folder, or of the default one, and erases it from the device.
    ///
    /// # Errors
    /// Fails if the device does not have it.
    pub fn take_phrase(&self, folder: Option<&str>) -> Result<String> {
        let endpoint = Endpoint::from_shared(format!("unix://{}", self.socket().display()))?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            let mut client = RecoveryServiceClient::new(endpoint.connect().await?);
            let shown = client
                .show_recovery(request(v1::ShowRecoveryRequest {}, folder)?)
                .await?;
            client
                .forget_recovery(request(v1::ForgetRecoveryRequest {}, folder)?)
                .await?;
            let words = Mnemonic::from_entropy_in(Language::English, &shown.into_inner().secret);
            Ok(words
                .map_err(|error| anyhow!("{error}"))?
                .words()
                .collect::<Vec<_>>()
                .join(" "))
        })
    }
}

fn request<T>(message: T, folder: Option<&str>) -> Result<Request<T>> {
    let mut request = Request::new(message);
    if let Some(name) = folder {
        request.metadata_mut().insert(FOLDER_METADATA, name.parse()?);
    }
    Ok(request)
}
