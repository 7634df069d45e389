//! IDs that are written in hexadecimal digits. They are random, so zstd would spend time on them, and
//! still need more than half a byte for each digit.

use super::StringCode;

const DIGITS_MIN: usize = 8;
const DIGITS_MAX: usize = 64;

pub(super) const UUID_BYTES: usize = 16;

/// The number of digits in each group of a UUID.
const UUID_GROUPS: [usize; 5] = [8, 4, 4, 4, 12];

fn is_digits(text: &[u8]) -> bool {
    // Random digits would make a branch on each of them unpredictable.
    let is_digit = |byte: &u8| byte.is_ascii_digit() | (b'a'..=b'f').contains(byte);
    text.first().is_some_and(is_digit) && text.iter().fold(true, |all, byte| all & is_digit(byte))
}

fn groups(text: &[u8]) -> impl Iterator<Item = &[u8]> + Clone {
    text.split(|byte| *byte == b'-')
}

/// The code with which a new string is written.
#[inline]
pub(super) fn classify(text: &[u8]) -> StringCode {
    if text.len() == 36 && text[8] == b'-' {
        let is_uuid = groups(text).map(<[u8]>::len).eq(UUID_GROUPS) && groups(text).all(is_digits);
        return if is_uuid { StringCode::Uuid } else { StringCode::Text };
    }
    let fits = (DIGITS_MIN..=DIGITS_MAX).contains(&text.len()) && text.len().is_multiple_of(2);
    if fits && is_digits(text) { StringCode::Hex } else { StringCode::Text }
}

/// Appends the bytes of a string that is [classified](classify) as an ID.
#[inline]
pub(super) fn put_id(out: &mut Vec<u8>, text: &[u8]) {
    for digits in groups(text) {
        let start = out.len();
        out.resize(start + digits.len() / 2, 0);
        // It has only pairs of digits.
        let _ = const_hex::decode_to_slice(digits, &mut out[start..]);
    }
}

#[inline]
pub(super) fn put_digits(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    // There is exactly enough room.
    let _ = const_hex::encode_to_slice(bytes, &mut out[start..]);
}

pub(super) fn put_uuid(out: &mut Vec<u8>, bytes: &[u8; UUID_BYTES]) {
    let mut start = 0;
    for digits in UUID_GROUPS {
        out.extend((start > 0).then_some(b'-'));
        put_digits(out, &bytes[start..start + digits / 2]);
        start += digits / 2;
    }
}
