//! The encodings of the catalog, and what it does with the commands and snapshots that it accepts.

use std::sync::LazyLock;

use clew_catalog::{
    BucketMarker, CatalogBackup, CatalogCommand, CatalogState, CatalogView, CommandOutcome,
    JobSpec, ObjectKey, ObjectMeta, Timeline, Topology, ViewDelta,
};
use clew_model::UnixNanos;

static SNAPSHOT: LazyLock<Vec<u8>> = LazyLock::new(|| {
    from_hex(include_str!("../../libs/store/catalog/tests/golden/snapshot-level-4.hex"))
});

const COMMANDS: [&str; 4] = [
    include_str!("../../libs/store/catalog/tests/golden/commands-v1.hex"),
    include_str!("../../libs/store/catalog/tests/golden/commands-level-2.hex"),
    include_str!("../../libs/store/catalog/tests/golden/commands-level-3.hex"),
    include_str!("../../libs/store/catalog/tests/golden/commands-level-4.hex"),
];

pub(crate) fn check(data: &[u8]) {
    let _ = (CatalogBackup::decode(data), BucketMarker::decode(data), JobSpec::decode(data));
    let _ = (ObjectMeta::decode(data), CommandOutcome::decode(data));
    let _ = (Timeline::decode(data), Topology::decode(data), CatalogView::decode(data));
    let _ = (ViewDelta::decode(data), ObjectKey::parse(&String::from_utf8_lossy(data)));
    if let Ok(state) = CatalogState::decode(data) {
        check_snapshot(&state);
    }
    // Every replica applies a command, so a panic here would stop them all.
    if CatalogCommand::decode(data).is_ok() {
        let mut state = CatalogState::decode(&SNAPSHOT).unwrap();
        state.apply(state.revision() + 1, data);
        check_snapshot(&state);
    }
}

fn check_snapshot(state: &CatalogState) {
    let snapshot = state.encode();
    assert_eq!(CatalogState::decode(&snapshot).unwrap().encode(), snapshot);
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let state = CatalogState::decode(&SNAPSHOT).unwrap();
    let backup = CatalogBackup::encode(&state, UnixNanos(1)).unwrap();
    let mut seeds = vec![SNAPSHOT.clone(), backup, state.view(&[]).encode()];
    for commands in COMMANDS.map(from_hex) {
        // Each command has its length in front.
        let mut rest = &commands[..];
        while let Some((length, tail)) = rest.split_first_chunk() {
            let (command, tail) = tail.split_at(u32::from_le_bytes(*length) as usize);
            seeds.push(command.to_vec());
            rest = tail;
        }
    }
    seeds
}

fn from_hex(lines: &str) -> Vec<u8> {
    clew_model::id::from_hex(&lines.replace('\n', "")).unwrap()
}
