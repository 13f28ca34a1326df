//! Speeds up a search for text in a topic. Testing a record in JavaScript is slow, so this file first scans the raw bytes of a
//! batch and rules out the records that certainly do not match. JavaScript (through ts/native/prefilter.ts) tests only the rest.
//!
//! Say the search is for `kiss`. The value `{"a":"hug"}` is ruled out, and `{"a":"KISS"}` is kept. But `{"a":"\u006biss"}` and
//! `{"a":"kiß"}` match too, although they lack those four bytes. So a record is also kept if it has one of the sequences in
//! `HIDING`, which can turn into ASCII. The same goes for a record that has a schema ID, because it is decoded before it is
//! searched, and for one that is too large to decode, because the search must count it as *undecoded*.
//!
//! packages/protocol/src/search-text.ts defines which spellings count as the same text. test/integration/http/search-scan.test.ts
//! compares the two files.

use super::varint::{take_varint, take_varlong};

/// Text that can stand for plain ASCII: characters that fold into it, their JSON escapes, the escapes of ASCII itself, and too
/// many levels of escapes.
#[rustfmt::skip]
const HIDING: [&str; 30] = [
    "\u{130}", "\u{131}", "\u{307}", "\u{212a}", "\u{df}", "\u{1e9e}",
    r"\u0130", r"\u0131", r"\u0307", r"\u212a", r"\u00df", r"\u1e9e",
    r"\u0020", r"\u002d", r"\u002e",
    r"\u0030", r"\u0031", r"\u0032", r"\u0033", r"\u0034", r"\u0035", r"\u0036", r"\u0037", r"\u0038", r"\u0039",
    r"\u004", r"\u005", r"\u006", r"\u007", r"\\\\\\\\",
];
const SCHEMA_HEADER: &[u8] = b"_schema_id";
/// The bytes that are tested together, which the compiler does with vector instructions.
const LANES: usize = 32;

pub struct Prefilter<'text> {
    /// ASCII that every match contains in some spelling. It is not empty.
    pub text: &'text [u8],
    /// Set if the search is for a field of a JSON value. Then only a value that starts with "{" can be ruled out.
    pub is_field: bool,
    /// A record beyond these limits counts as undecoded.
    pub size_max: usize,
    pub headers_max: usize,
}

impl Prefilter<'_> {
    /// Returns 0 for each record that is ruled out, and otherwise 1. The first invalid record is the last, and gets 1.
    #[must_use]
    pub fn mask(&self, records: &[u8]) -> Vec<u8> {
        let (mut rest, mut found_at, mut mask) = (records, self.find(records, 0), Vec::new());
        while !rest.is_empty() {
            let Some(is_plain) = take_field(&mut rest).and_then(|record| self.is_plain(record)) else {
                mask.push(1);
                break;
            };
            let end = records.len() - rest.len();
            mask.push(u8::from(!is_plain || found_at < end));
            if found_at < end {
                found_at = self.find(records, end);
            }
        }
        mask
    }

    /// Whether the record's bytes are all that a search looks at. With a schema ID or GUID, they are decoded first.
    fn is_plain(&self, record: &[u8]) -> Option<bool> {
        let rest = &mut record.get(1..)?;
        take_varlong(rest).and_then(|_| take_varint(rest)).ok()?;
        let (key, value, headers_count) = (take_field(rest)?, take_field(rest)?, take_varint(rest).ok()?);
        let has_prefix = [key, value].iter().any(|part| part.first().is_some_and(|byte| *byte <= 1));
        let has_schema = has_prefix || rest.windows(SCHEMA_HEADER.len()).any(|name| name == SCHEMA_HEADER);
        let is_small = record.len() <= self.size_max && headers_count as usize <= self.headers_max;
        Some(is_small && !has_schema && (!self.is_field || value.starts_with(b"{")))
    }

    /// The first position from `from` on that has the text or may hide it, or else the end.
    fn find(&self, bytes: &[u8], from: usize) -> usize {
        let last_at = self.text.len() - 1;
        let (first, last) = (self.text[0] | 0x20, self.text[last_at] | 0x20);
        let may_hide = |byte: u8| (byte == b'\\') | (0xc3..=0xe2).contains(&byte);
        let may_start = |start: &usize| {
            let lanes = |at: usize| bytes.get(at..).and_then(<[u8]>::first_chunk::<LANES>);
            let Some((heads, tails)) = lanes(*start).zip(lanes(start + last_at)) else { return true };
            heads
                .iter()
                .zip(tails)
                .fold(false, |any, (head, tail)| any | may_hide(*head) | ((head | 0x20 == first) & (tail | 0x20 == last)))
        };
        let has = |at: usize, text: &[u8]| {
            bytes[at] | 0x20 == text[0] | 0x20
                && bytes.get(at..at + text.len()).is_some_and(|found| found.eq_ignore_ascii_case(text))
        };
        let mut positions =
            (from..bytes.len()).step_by(LANES).filter(may_start).flat_map(|start| start..bytes.len().min(start + LANES));
        positions
            .find(|at| has(*at, self.text) || (may_hide(bytes[*at]) && HIDING.iter().any(|text| has(*at, text.as_bytes()))))
            .unwrap_or(bytes.len())
    }
}

/// Reads a length and that many bytes. A null field is empty.
fn take_field<'bytes>(bytes: &mut &'bytes [u8]) -> Option<&'bytes [u8]> {
    let size = take_varint(bytes).ok()?;
    bytes.split_off(..usize::try_from(size + i32::from(size == -1)).ok()?)
}
