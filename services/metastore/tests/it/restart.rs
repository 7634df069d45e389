//! The catalog survives its process, in-process and socket clients get the same answers, and a
//! command may be repeated.

use std::path::Path;

use clew_metastore::{Metastore, MetastoreConfig};
use clew_net::rpc::Dialer;
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_proto::metastore::v1::{ViewRequest, ViewResponse};
use clew_runtime::ServiceError;

use crate::member::{Client, MemberDisk, apply, local, register, registration, view};

async fn start(dir: &Path, config: MetastoreConfig) -> (MemberDisk, Metastore) {
    let disk = MemberDisk::open(dir);
    let metastore = disk.start(config).await;
    (disk, metastore)
}

async fn view_since(client: &mut Client, known_revision: u64) -> ViewResponse {
    let request = ViewRequest { known_revision, ..ViewRequest::default() };
    client.view(request).await.unwrap().into_inner()
}

#[tokio::test]
async fn a_cluster_is_created_once_and_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, first) = start(dir.path(), MetastoreConfig::default()).await;
    let before = view(&first).await;
    assert_eq!(before.shard_map().newest().unwrap().shards().len(), 3, "9 cores, one per 4");
    disk.stop().await;
    let (disk, again) =
        start(dir.path(), MetastoreConfig { shards: 7, ..MetastoreConfig::default() }).await;
    let after = view(&again).await;
    assert_eq!(after.cluster, before.cluster);
    assert_eq!(after.shard_map().newest().unwrap().shards().len(), 3, "the first start decides");
    disk.stop().await;
}

#[tokio::test]
async fn a_snapshot_replaces_the_log_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let config = MetastoreConfig { snapshot_commands: 10, ..MetastoreConfig::default() };
    let (disk, first) = start(dir.path(), config.clone()).await;
    for number in 0..60 {
        register(&first, &format!("n{number}")).await;
    }
    let before = view(&first).await;
    disk.stop().await;
    let (disk, again) = start(dir.path(), config).await;
    let after = view(&again).await;
    assert_eq!(after.cluster, before.cluster);
    assert!(after.revision >= before.revision);
    disk.stop().await;
}

#[tokio::test]
async fn a_known_revision_is_answered_with_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, running) = start(dir.path(), MetastoreConfig::default()).await;
    let mut client = local(&running);
    let first = view_since(&mut client, 0).await;
    assert!(!first.unchanged);
    let second = view_since(&mut client, first.revision).await;
    assert!(second.unchanged && second.view.is_empty());
    disk.stop().await;
}

#[tokio::test]
async fn a_socket_gives_the_same_answers_as_a_channel_of_the_process() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, running) = start(dir.path(), MetastoreConfig::default()).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    disk.serve(listener, tonic::service::Routes::new(running.server()));
    let channel = Dialer::plain(&disk.deps.clock).connect(&address.to_string()).unwrap();
    let mut remote = MetastoreServiceClient::new(channel);
    let mut local = local(&running);
    assert_eq!(view_since(&mut remote, 0).await, view_since(&mut local, 0).await);
    let outcome = apply(remote.clone(), registration("a")).await;
    assert_eq!(outcome, apply(local.clone(), registration("a")).await);
    let bad = ViewRequest { tenants: vec!["a/b".to_owned()], ..ViewRequest::default() };
    let over_socket = ServiceError::from(remote.view(bad.clone()).await.unwrap_err());
    let in_process = ServiceError::from(local.view(bad).await.unwrap_err());
    assert_eq!(over_socket, in_process);
    assert_eq!(over_socket.kind, clew_model::ErrorKind::Invalid);
    disk.stop().await;
}
