//! Zigzag varints as used in records: seven bits per byte, least significant group first. Zigzag encoding moves the sign to
//! bit 0 (0, -1, 1, -2 … become 0, 1, 2, 3 …), so small negative numbers stay short.

/// The varint is unterminated or its value does not fit the target type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VarintError;

pub fn write_varint(target: &mut Vec<u8>, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        target.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    target.push(rest as u8);
}

#[must_use]
pub fn varint_size(value: i64) -> usize {
    let zigzag = ((value << 1) ^ (value >> 63)) as u64;
    (70 - (zigzag | 1).leading_zeros() as usize) / 7
}

/// Reads a 64-bit varint from the front of `bytes` and advances past it.
///
/// # Errors
/// `VarintError`, in which case `bytes` is not advanced.
#[inline]
pub fn take_varlong(bytes: &mut &[u8]) -> Result<i64, VarintError> {
    let mut zigzag = 0u64;
    for (index, &byte) in bytes.iter().take(10).enumerate() {
        zigzag |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            // The tenth byte may contribute only one bit.
            if index == 9 && byte > 1 {
                return Err(VarintError);
            }
            *bytes = &bytes[index + 1..];
            return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    Err(VarintError)
}

/// Reads a 32-bit varint from the front of `bytes` and advances past it.
///
/// # Errors
/// `VarintError` if the varint is unterminated or longer than five bytes, whatever its value, in which case `bytes` is not
/// advanced. Also if the value does not fit an `i32`.
#[inline]
pub fn take_varint(bytes: &mut &[u8]) -> Result<i32, VarintError> {
    // Most lengths and deltas take one or two bytes, and produce validation reads five of them per record.
    let (zigzag, size) = match **bytes {
        [low @ ..0x80, ..] => (i32::from(low), 1),
        [low, high @ ..0x80, ..] => (i32::from(low & 0x7f) | i32::from(high) << 7, 2),
        _ => return take_long_varint(bytes),
    };
    *bytes = &bytes[size..];
    Ok((zigzag >> 1) ^ -(zigzag & 1))
}

fn take_long_varint(bytes: &mut &[u8]) -> Result<i32, VarintError> {
    let mut rest = *bytes;
    let value = take_varlong(&mut rest)?;
    if bytes.len() - rest.len() > 5 {
        return Err(VarintError);
    }
    *bytes = rest;
    i32::try_from(value).map_err(|_| VarintError)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn encoded(value: i64) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_varint(&mut bytes, value);
        bytes
    }

    #[test]
    fn encodes_known_values() {
        assert_eq!(encoded(0), [0]);
        assert_eq!(encoded(-1), [1]);
        assert_eq!(encoded(63), [126]);
        assert_eq!(encoded(64), [0x80, 1]);
        assert_eq!(encoded(-65), [0x81, 1]);
        assert_eq!(encoded(i64::from(i32::MIN)), [0xff, 0xff, 0xff, 0xff, 0x0f]);
        assert_eq!(encoded(i64::MIN), [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]);
    }

    #[test]
    fn rejects_unterminated_and_overflowing_varints() {
        assert_eq!(take_varlong(&mut [].as_slice()), Err(VarintError));
        assert_eq!(take_varlong(&mut [0x80; 9].as_slice()), Err(VarintError));
        assert_eq!(take_varlong(&mut [0x80; 20].as_slice()), Err(VarintError));
        assert_eq!(take_varlong(&mut [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2].as_slice()), Err(VarintError));
        assert_eq!(take_varint(&mut encoded(i64::from(i32::MAX) + 1).as_slice()), Err(VarintError));
        assert_eq!(take_varint(&mut [0x80, 0x80, 0x80, 0x80, 0x80, 0].as_slice()), Err(VarintError));
        let mut bytes = [0x80u8].as_slice();
        assert_eq!((take_varint(&mut bytes), bytes.len()), (Err(VarintError), 1));
    }

    proptest! {
        #[test]
        fn round_trips_any_value(value in any::<i64>(), shift in 0u32..64, rest in prop::collection::vec(any::<u8>(), 0..3)) {
            let value = value >> shift;
            let mut bytes = encoded(value);
            prop_assert_eq!(bytes.len(), varint_size(value));
            bytes.extend_from_slice(&rest);
            let mut long = bytes.as_slice();
            prop_assert_eq!(take_varlong(&mut long), Ok(value));
            prop_assert_eq!(long, rest.as_slice());
            let mut int = bytes.as_slice();
            prop_assert_eq!(take_varint(&mut int), i32::try_from(value).map_err(|_| VarintError));
        }
    }
}
