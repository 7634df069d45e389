//! The encodings of the catalog, and what it does with the commands and snapshots that it accepts.

use std::sync::LazyLock;

use clew_catalog::{
    Backup, BucketMark, Command, JobSpec, Members, ObjectKey, ObjectMeta, Outcome, State, Timeline,
    Topology, View, decode_changes,
};
use clew_model::UnixNanos;

static SNAPSHOT: LazyLock<Vec<u8>> = LazyLock::new(|| {
    from_hex(include_str!("../../libs/catalog/tests/golden/snapshot-level-4.hex"))
});

const COMMANDS: [&str; 4] = [
    include_str!("../../libs/catalog/tests/golden/commands-v1.hex"),
    include_str!("../../libs/catalog/tests/golden/commands-level-2.hex"),
    include_str!("../../libs/catalog/tests/golden/commands-level-3.hex"),
    include_str!("../../libs/catalog/tests/golden/commands-level-4.hex"),
];

pub(crate) fn check(data: &[u8]) {
    let _ = (Backup::decode(data), BucketMark::decode(data), JobSpec::decode(data));
    let _ = (Members::decode(data), ObjectMeta::decode(data), Outcome::decode(data));
    let _ = (Timeline::decode(data), Topology::decode(data), View::decode(data));
    let _ = (decode_changes(data), ObjectKey::parse(&String::from_utf8_lossy(data)));
    if let Ok(state) = State::decode(data) {
        check_snapshot(&state);
    }
    // Every replica applies a command, so a panic here would stop them all.
    if Command::decode(data).is_ok() {
        let mut state = State::decode(&SNAPSHOT).unwrap();
        state.apply(state.revision() + 1, data);
        check_snapshot(&state);
    }
}

fn check_snapshot(state: &State) {
    let snapshot = state.encode();
    assert_eq!(State::decode(&snapshot).unwrap().encode(), snapshot);
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let state = State::decode(&SNAPSHOT).unwrap();
    let backup = Backup::encode(&state, UnixNanos(1)).unwrap();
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
