//! Helpers for the JSON Lines files in test/fixtures/kafka, whose README explains how they were generated. Raw bytes are
//! hexadecimal, but bytes inside decoded values are Base64.

use serde_json::Value;

pub fn lines(name: &str) -> Vec<Value> {
    let path = format!("{}/../test/fixtures/kafka/{name}.jsonl", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

pub fn bytes(hex: &Value) -> Vec<u8> {
    let digits = hex.as_str().unwrap().as_bytes();
    digits.chunks(2).map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

/// Decodes standard or URL-safe Base64, with or without padding. Returns `None` for JSON null.
pub fn base64(text: &Value) -> Option<Vec<u8>> {
    let (mut decoded, mut bits, mut bits_count) = (Vec::new(), 0u32, 0);
    for digit in text.as_str()?.bytes().filter(|&digit| digit != b'=') {
        let value = match digit {
            b'A'..=b'Z' => digit - b'A',
            b'a'..=b'z' => digit - b'a' + 26,
            b'0'..=b'9' => digit - b'0' + 52,
            b'+' | b'-' => 62,
            _ => 63,
        };
        bits = bits << 6 | u32::from(value);
        bits_count += 6;
        if bits_count >= 8 {
            bits_count -= 8;
            decoded.push((bits >> bits_count) as u8);
        }
    }
    Some(decoded)
}

pub fn i64_of(value: &Value, name: &str) -> i64 {
    value[name].as_i64().unwrap_or_else(|| panic!("expected integer field {name} in {value}"))
}

/// Returns the named field, or `absent` if the message's version does not have it.
pub fn i64_or(value: &Value, name: &str, absent: i64) -> i64 {
    value.get(name).map_or(absent, |value| value.as_i64().unwrap())
}

pub fn array<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    value[name].as_array().unwrap_or_else(|| panic!("expected array field {name} in {value}"))
}
