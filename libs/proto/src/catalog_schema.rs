//! Checks `catalog.proto` against the golden files of the catalog, which has an encoder of its own.

use prost::Message;

mod v1 {
    tonic::include_proto!("clew.catalog.v1");
}

/// The names and contents of the golden files whose names begin with `prefix`.
fn golden_files(prefix: &str) -> Vec<(String, Vec<u8>)> {
    let directory = std::fs::read_dir("../catalog/tests/golden").unwrap();
    let files = Vec::from_iter(directory.map(Result::unwrap).filter_map(|file| {
        let name = file.file_name().into_string().ok().filter(|name| name.starts_with(prefix))?;
        let hex = std::fs::read_to_string(file.path()).unwrap().replace('\n', "");
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        Some((name, (0..hex.len()).step_by(2).map(byte).collect()))
    }));
    assert!(!files.is_empty());
    files
}

/// Decoding drops the fields that the schema lacks. The others may come back in another order.
fn assert_described<M: Message + Default>(name: &str, stored: &[u8]) {
    let mut both = [M::decode(stored).expect(name).encode_to_vec(), stored.to_vec()];
    both.iter_mut().for_each(|bytes| bytes.sort_unstable());
    assert!(both[0] == both[1], "catalog.proto does not describe {name}");
}

#[test]
fn the_schema_describes_all_commands() {
    for (name, bytes) in golden_files("commands-") {
        let mut rest = &*bytes;
        while let Some((length, after)) = rest.split_first_chunk() {
            let command;
            (command, rest) = after.split_at(u32::from_le_bytes(*length) as usize);
            assert_described::<v1::CatalogCommand>(&name, command);
        }
    }
}

#[test]
fn the_schema_describes_all_snapshots() {
    for (name, bytes) in golden_files("snapshot-") {
        assert_described::<v1::CatalogState>(&name, &bytes);
    }
}
