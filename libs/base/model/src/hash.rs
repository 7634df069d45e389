//! Small hash functions. Their results are stored, and decide where traces go, so they never change.

/// The state of [`fnv1a`] before the first byte.
pub const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues a 64-bit FNV-1a hash with `bytes`.
#[inline]
pub fn fnv1a(state: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(state, |state, byte| (state ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

/// The finaliser of MurmurHash3: a bijection in which every input bit reaches every output bit.
#[inline]
pub const fn fmix64(word: u64) -> u64 {
    let word = (word ^ (word >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    let word = (word ^ (word >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    word ^ (word >> 33)
}

/// What the generator SplitMix64 adds to its state after each number.
pub const GOLDEN_GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// The next number of SplitMix64 in this state. It is a bijection, too.
#[inline]
pub const fn splitmix64(state: u64) -> u64 {
    let word = state.wrapping_add(GOLDEN_GAMMA);
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// The hash behind every placement decision, and behind most checksums and keys.
///
/// It is not keyed, and gives no protection against chosen inputs: a sender can choose trace IDs to
/// pick their shard.
pub fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let mut state = fmix64(seed.wrapping_add(GOLDEN_GAMMA));
    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        state = fmix64(state ^ u64::from_le_bytes(*word)).wrapping_add(GOLDEN_GAMMA);
    }
    if !rest.is_empty() {
        let mut last = [0u8; 8];
        last[..rest.len()].copy_from_slice(rest);
        state = fmix64(state ^ u64::from_le_bytes(last)).wrapping_add(GOLDEN_GAMMA);
    }
    fmix64(state ^ bytes.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_those_of_the_reference_implementations() {
        assert_eq!(fnv1a(fnv1a(FNV_OFFSET_BASIS, b"foo"), b"bar"), 0x8594_4171_f739_67e8);
        assert_eq!(fmix64(1), 0xb456_bcfc_34c2_cb2c);
        assert_eq!(splitmix64(0), 0xe220_a839_7b1d_cdaf);
        assert_eq!(splitmix64(GOLDEN_GAMMA), 0x6e78_9e6a_a1b9_65f4);
    }

    #[test]
    fn known_answers_never_change() {
        let results: Vec<u64> = [&b""[..], b"a", b"12345678", b"123456789", b"0123456789abcdef"]
            .iter()
            .map(|bytes| hash(7, bytes))
            .collect();
        assert_eq!(
            results,
            [
                0x9137_e86b_b776_a7ec,
                0x98e1_7727_d58f_4b46,
                0x711a_0174_d12b_101f,
                0x2bf4_b9dc_69f4_2fdf,
                0xce1a_a098_0f7a_faf7,
            ]
        );
    }

    #[test]
    fn padding_is_not_mistaken_for_content() {
        assert_ne!(hash(0, b"a"), hash(0, b"a\0"));
        assert_ne!(hash(0, b""), hash(0, b"\0"));
        assert_ne!(hash(0, b"a"), hash(1, b"a"));
    }
}
