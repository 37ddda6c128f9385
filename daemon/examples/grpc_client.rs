//! Lists a running daemon's folders and their locks over gRPC: `cargo run --example grpc_client -- SOCKET`.

#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;

use p2p_sync_proto::v1::folder_service_client::FolderServiceClient;
use p2p_sync_proto::v1::lock_service_client::LockServiceClient;
use p2p_sync_proto::{FOLDER_METADATA, v1, words};
use tonic::Request;
use tonic::transport::Endpoint;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let socket = std::env::args().nth(1).ok_or("usage: grpc_client SOCKET")?;
    let channel = Endpoint::try_from(format!("unix://{socket}"))?.connect().await?;

    let mut folders = FolderServiceClient::new(channel.clone());
    let list = folders.list_folders(v1::ListFoldersRequest::default()).await?;
    for folder in list.into_inner().folders {
        // Every service except FolderService acts on the folder that the metadata names.
        let mut request = Request::new(v1::ListLocksRequest::default());
        request
            .metadata_mut()
            .insert(FOLDER_METADATA, folder.name.parse()?);
        let locks = LockServiceClient::new(channel.clone())
            .list_locks(request)
            .await?;

        let state = words::state(&folder.status.unwrap_or_default(), None);
        let locks = words::counted(locks.into_inner().locks.len() as u64, "lock", "locks");
        println!("{}: {state}, {locks}", folder.name);
    }
    Ok(())
}
