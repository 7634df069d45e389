//! Tests of decompression.

mod encoders;

use std::io::Write;

use proptest::prelude::*;

use self::encoders::{deflate, gzip, lz4, snappy, snappy_framed, zlib, zstd};
use super::*;

fn permit(bytes_max: u64) -> AdmissionPermit {
    crate::admission::test_permit(bytes_max)
}

type Encoder = fn(&[u8]) -> Vec<u8>;

/// Every form that a compressed body may have.
const FORMS: [(ContentEncoding, Encoder); 7] = [
    (ContentEncoding::Gzip, gzip),
    (ContentEncoding::Zstd, zstd),
    (ContentEncoding::Deflate, zlib),
    (ContentEncoding::Deflate, deflate),
    (ContentEncoding::Snappy, snappy),
    (ContentEncoding::Snappy, snappy_framed),
    (ContentEncoding::Lz4, lz4),
];

#[test]
fn names_are_known_in_any_case() {
    assert_eq!(ContentEncoding::from_name(b" GZip"), Ok(ContentEncoding::Gzip));
    assert_eq!(ContentEncoding::from_name(b""), Ok(ContentEncoding::Identity));
    for name in ContentEncoding::OFFERED.split(", ").chain(ContentEncoding::OFFERED_GRPC.split(','))
    {
        assert!(ContentEncoding::from_name(name.as_bytes()).is_ok(), "{name}");
    }
    for name in [&b"br"[..], b"gzip, gzip", b"gzip,identity", &[0xff; 5_000]] {
        assert!(matches!(ContentEncoding::from_name(name), Err(PushError::UnknownCoding(_))));
    }
}

#[test]
fn exactly_the_limit_passes_and_one_byte_more_does_not() {
    for size in [0, 1, STEP_BYTES - 1, STEP_BYTES, STEP_BYTES + 1, 3 * STEP_BYTES] {
        let plain = vec![7; size];
        for (coding, encode) in FORMS {
            let mut permit = permit(1 << 30);
            let raw = Bytes::from(encode(&plain));
            permit.grow(raw.len()).unwrap();
            assert_eq!(coding.decode(raw.clone(), size, &mut permit).unwrap(), plain);
            assert_eq!(permit.bytes(), size as u64, "{coding:?}: the output alone is held");
            if size > 0 {
                let refused = coding.decode(raw, size - 1, &mut permit).unwrap_err();
                assert_eq!(refused, too_large(size - 1), "{coding:?}");
            }
        }
    }
}

#[test]
fn a_bomb_is_refused_within_the_memory_allowed() {
    let plain = vec![0; 64 << 20];
    for (coding, encode) in FORMS {
        let raw = Bytes::from(encode(&plain));
        // Twice the limit, because a decompressor may keep a window.
        let limit = 1 << 20;
        let refused = coding.decode(raw.clone(), limit, &mut permit(2 * (limit + 1) as u64));
        assert_eq!(refused.unwrap_err(), too_large(limit), "{coding:?}");
        let refused = coding.decode(raw, 1 << 27, &mut permit(1 << 19));
        assert!(matches!(refused, Err(PushError::Busy { .. })), "{coding:?}");
    }
}

/// A frame with this window, and one empty block.
fn zstd_frame(window_log: u8) -> Bytes {
    Bytes::copy_from_slice(&[0x28, 0xb5, 0x2f, 0xfd, 0, (window_log - 10) << 3, 1, 0, 0])
}

#[test]
fn zstd_windows_are_accepted_up_to_what_collectors_use() {
    for window_log in [10, 23, 24, 25] {
        let decoded =
            ContentEncoding::Zstd.decode(zstd_frame(window_log), 1_000, &mut permit(1_000_000));
        assert_eq!(decoded.unwrap(), "", "{window_log}");
    }
    // Also behind another frame.
    let behind = [zstd(b"abc"), zstd_frame(26).to_vec()].concat().into();
    for raw in [zstd_frame(26), zstd_frame(31), behind] {
        let refused = ContentEncoding::Zstd.decode(raw, 1_000, &mut permit(1_000_000)).unwrap_err();
        assert!(matches!(refused, PushError::ZstdWindow { .. }), "{refused:?}");
        assert!(refused.message().contains("lower compression level"), "{refused}");
    }
}

#[test]
fn the_memory_of_a_zstd_window_is_counted() {
    let plain: Vec<u8> = (0..6u32 << 18).flat_map(|n| n.wrapping_mul(n).to_le_bytes()).collect();
    let mut writer = zstd::stream::Encoder::new(Vec::new(), 3).unwrap();
    writer.window_log(25).unwrap();
    writer.write_all(&plain).unwrap();
    let raw = Bytes::from(writer.finish().unwrap());
    let decode = |room: usize| {
        let mut permit = permit((raw.len() + room) as u64);
        permit.grow(raw.len()).unwrap();
        let decoded = ContentEncoding::Zstd.decode(raw.clone(), plain.len(), &mut permit)?;
        assert_eq!((&decoded[..], permit.bytes()), (&plain[..], plain.len() as u64));
        Ok(())
    };
    assert!(matches!(decode(2 * plain.len() - 1), Err(PushError::Busy { .. })));
    assert_eq!(decode(2 * (plain.len() + STEP_BYTES)), Ok(()));
}

#[test]
fn a_snappy_block_that_lies_about_its_length_takes_no_memory() {
    // The length is 2^30, and nothing follows.
    let raw = Bytes::from_static(&[0x80, 0x80, 0x80, 0x80, 0x04, 0x00]);
    let refused = ContentEncoding::Snappy.decode(raw, 1 << 31, &mut permit(1_000));
    assert!(matches!(refused, Err(PushError::Coding { .. })), "{refused:?}");
}

#[test]
fn a_truncated_body_is_damaged_at_every_length() {
    let plain: Vec<u8> = (0..4_000u32).flat_map(|n| n.wrapping_mul(n).to_le_bytes()).collect();
    for (coding, encode) in FORMS {
        let raw = Bytes::from(encode(&plain));
        for cut in 1..raw.len() {
            let decoded = coding.decode(raw.slice(..cut), 1 << 20, &mut permit(1 << 30));
            match decoded {
                Err(PushError::Coding { .. }) => {}
                // A snappy stream has no end mark, so truncating it after its header leaves a valid
                // empty stream.
                Ok(decoded) if snappy::is_framed(&raw) => assert_eq!((cut, decoded.len()), (10, 0)),
                other => panic!("{coding:?} cut at {cut}: {other:?}"),
            }
        }
    }
}

proptest! {
    #[test]
    fn random_bytes_never_panic(raw in prop::collection::vec(any::<u8>(), 0..200)) {
        for (coding, encode) in FORMS {
            let _ = coding.decode(raw.clone().into(), 1_000, &mut permit(1 << 30));
            // With a valid header.
            let mut begun = encode(b"abc")[..4].to_vec();
            begun.extend_from_slice(&raw);
            let _ = coding.decode(begun.into(), 1_000, &mut permit(1 << 30));
        }
    }
}
