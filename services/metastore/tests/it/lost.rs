//! A member that lost its disk does not create a new cluster in a bucket that is in use, and gets
//! its catalog back from a restore.

use std::path::Path;

use bytes::Bytes;
use clew_bucket::Bucket;
use clew_catalog::BackupKey;
use clew_metastore::{AwaitingRestore, MetastoreConfig};
use clew_net::rpc::Channel;
use clew_proto::metastore::v1::catalog_service_client::CatalogServiceClient;
use clew_proto::metastore::v1::restore_request::Source;
use clew_proto::metastore::v1::{BackupRequest, Rebuild, RestoreRequest};
use clew_runtime::Deps;
use futures::TryStreamExt;

use crate::member::{MemberDisk, register, view};

fn open(dir: &Path, bucket: &Bucket) -> MemberDisk {
    let mut disk = MemberDisk::open(dir);
    disk.parts.bucket = bucket.clone();
    disk
}

async fn needs_restore(disk: &MemberDisk) -> Option<AwaitingRestore> {
    MetastoreConfig::default().check_needs_restore(&disk.deps, &disk.parts).await.unwrap()
}

fn restore(source: Source) -> RestoreRequest {
    RestoreRequest { source: Some(source), dry_run: false, accept_gaps: false }
}

#[tokio::test]
async fn a_backup_restores_a_lost_disk() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let bucket = Bucket::memory(&Deps::system(1));
    let disk = open(first.path(), &bucket);
    assert!(needs_restore(&disk).await.is_none(), "the bucket is empty");
    let metastore = disk.start(MetastoreConfig::default()).await;
    register(&metastore, "node-0").await;
    let before = view(&metastore).await;
    let mut catalog = CatalogServiceClient::new(Channel::local(metastore.catalog_server()));
    let made = catalog.backup(BackupRequest {}).await.unwrap().into_inner();
    assert_eq!(BackupKey::parse(&made.key).unwrap().revision, made.revision);
    let refused = catalog.restore(restore(Source::Backup(String::new()))).await.unwrap_err();
    assert!(refused.message().contains("has a catalog"), "{refused}");
    let refused = catalog.restore(restore(Source::OwnDisk(true))).await.unwrap_err();
    assert!(refused.message().contains("majority"), "{refused}");
    disk.stop().await;

    let disk = open(second.path(), &bucket);
    let awaiting = needs_restore(&disk).await.unwrap();
    let mut catalog = CatalogServiceClient::new(Channel::local(awaiting.server()));
    assert!(catalog.backup(BackupRequest {}).await.is_err());
    let unknown = restore(Source::Backup("catalog/none".to_owned()));
    assert!(catalog.restore(unknown).await.unwrap_err().message().contains("no such backup"));
    let nothing = restore(Source::Rebuild(Rebuild { shards: 0 }));
    assert!(catalog.restore(nothing).await.unwrap_err().message().contains("shards"));
    let newest = restore(Source::Backup(String::new()));
    let dry = RestoreRequest { dry_run: true, ..newest.clone() };
    let shown = catalog.restore(dry).await.unwrap().into_inner();
    assert!(!shown.done && !shown.report.is_empty());
    let done = catalog.restore(newest.clone()).await.unwrap().into_inner();
    assert!(done.done && !done.restarts && done.revision > made.revision, "{}", done.report);
    assert!(catalog.restore(newest).await.is_err(), "once is enough");
    awaiting.wait().await;
    let metastore = disk.start(MetastoreConfig::default()).await;
    let after = view(&metastore).await;
    assert_eq!(after.cluster, before.cluster);
    assert_eq!(after.incarnation, before.incarnation + 1);
    assert!(after.revision >= done.revision);
    register(&metastore, "node-1").await;
    // The restored catalog is backed up too, at a higher revision than its source.
    let mut catalog = CatalogServiceClient::new(Channel::local(metastore.catalog_server()));
    let later = catalog.backup(BackupRequest {}).await.unwrap().into_inner();
    assert!(later.revision > done.revision);
    disk.stop().await;

    let disk = open(second.path(), &bucket);
    assert!(needs_restore(&disk).await.is_none(), "it has its catalog");
    assert_eq!(
        view(&disk.start(MetastoreConfig::default()).await).await.incarnation,
        after.incarnation
    );
    disk.stop().await;
    let listed: Vec<_> = bucket.list(BackupKey::PREFIX).try_collect().await.unwrap();
    assert_eq!(listed.len(), 2);
}

#[tokio::test]
async fn a_catalog_older_than_its_backups_is_not_backed_up() {
    let dir = tempfile::tempdir().unwrap();
    let bucket = Bucket::memory(&Deps::system(1));
    let disk = open(dir.path(), &bucket);
    let metastore = disk.start(MetastoreConfig::default()).await;
    let later = BackupKey { revision: 1 << 40, random: 1 };
    bucket.put_new(&later.to_string(), Bytes::from_static(b"later")).await.unwrap();
    let mut catalog = CatalogServiceClient::new(Channel::local(metastore.catalog_server()));
    let refused = catalog.backup(BackupRequest {}).await.unwrap_err();
    assert!(refused.message().contains("it is older"), "{refused}");
    disk.stop().await;
    // And a damaged one is not restored.
    let empty = tempfile::tempdir().unwrap();
    let disk = open(empty.path(), &bucket);
    let awaiting = needs_restore(&disk).await.unwrap();
    let mut catalog = CatalogServiceClient::new(Channel::local(awaiting.server()));
    let refused = catalog.restore(restore(Source::Backup(String::new()))).await.unwrap_err();
    assert!(refused.message().contains(&later.to_string()), "{refused}");
    disk.stop().await;
}
