//! Encodes requests and decodes responses for the tests, using protocol versions that are simple to write by hand.

pub const PRODUCE_VERSION: i16 = 8;
pub const FETCH_VERSION: i16 = 11;

/// Builds a frame by appending fields.
pub struct Frame(pub Vec<u8>);

impl Frame {
    pub fn request(key: i16, version: i16, correlation_id: i32) -> Self {
        Self(Vec::new()).i16(key).i16(version).i32(correlation_id).text("me")
    }

    pub fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub fn i16(self, value: i16) -> Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn i32(self, value: i32) -> Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn i64(self, value: i64) -> Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn text(self, text: &str) -> Self {
        self.i16(text.len() as i16).raw(text.as_bytes())
    }

    pub fn bytes(self, bytes: &[u8]) -> Self {
        self.i32(bytes.len() as i32).raw(bytes)
    }
}

/// Encodes a Produce request for one topic.
pub fn produce(correlation_id: i32, acks: i16, topic: &str, batches: &[(i32, Vec<u8>)]) -> Vec<u8> {
    let head = Frame::request(0, PRODUCE_VERSION, correlation_id).i16(-1).i16(acks).i32(1_000).i32(1).text(topic);
    let put = |frame: Frame, (index, batch): &(i32, Vec<u8>)| frame.i32(*index).bytes(batch);
    batches.iter().fold(head.i32(batches.len() as i32), put).0
}

#[derive(Clone, Copy)]
pub struct FetchOptions {
    pub size_min: i32,
    pub size_max: i32,
    pub wait_ms: i32,
    pub session_id: i32,
    pub session_epoch: i32,
    pub partition_size_max: i32,
    pub isolation: u8,
}

pub const DEFAULT_FETCH: FetchOptions = FetchOptions {
    size_min: 1,
    size_max: 1 << 20,
    wait_ms: 500,
    session_id: 0,
    session_epoch: 0,
    partition_size_max: 1 << 20,
    isolation: 0,
};

pub fn fetch(correlation_id: i32, options: FetchOptions, topic: &str, offsets: &[(i32, i64)]) -> Vec<u8> {
    let FetchOptions { size_min, size_max, wait_ms, session_id, session_epoch, partition_size_max, isolation } = options;
    let head =
        Frame::request(1, FETCH_VERSION, correlation_id).i32(-1).i32(wait_ms).i32(size_min).i32(size_max).raw(&[isolation]);
    let topics = head.i32(session_id).i32(session_epoch).i32(1).text(topic).i32(offsets.len() as i32);
    let put = |frame: Frame, (index, offset): &(i32, i64)| frame.i32(*index).i32(-1).i64(*offset).i64(-1).i32(partition_size_max);
    offsets.iter().fold(topics, put).i32(0).text("").0
}

struct Decoder<'bytes>(&'bytes [u8]);

impl<'bytes> Decoder<'bytes> {
    fn take(&mut self, count: usize) -> &'bytes [u8] {
        let (taken, rest) = self.0.split_at(count);
        self.0 = rest;
        taken
    }

    fn i16(&mut self) -> i16 {
        i16::from_be_bytes(self.take(2).try_into().unwrap())
    }

    fn i32(&mut self) -> i32 {
        i32::from_be_bytes(self.take(4).try_into().unwrap())
    }

    fn i64(&mut self) -> i64 {
        i64::from_be_bytes(self.take(8).try_into().unwrap())
    }

    fn text(&mut self) -> String {
        let size = self.i16();
        String::from_utf8(self.take(size.max(0) as usize).to_vec()).unwrap()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Produced {
    pub index: i32,
    pub error_code: i16,
    pub base: i64,
}

/// Decodes a Produce response, given without its size prefix, into its correlation id and partitions.
pub fn decode_produce_response(response: &[u8]) -> (i32, Vec<Produced>) {
    let mut decoder = Decoder(response);
    let correlation_id = decoder.i32();
    assert_eq!((decoder.i32(), decoder.text().as_str()), (1, "t"));
    let partitions = (0..decoder.i32()).map(|_| {
        let partition = Produced { index: decoder.i32(), error_code: decoder.i16(), base: decoder.i64() };
        decoder.take(8 + 8);
        assert_eq!((decoder.i32(), decoder.i16()), (0, -1), "no record errors and no error message");
        partition
    });
    let partitions = partitions.collect();
    assert_eq!((decoder.i32(), decoder.0.len()), (0, 0));
    (correlation_id, partitions)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    pub index: i32,
    pub error_code: i16,
    pub high_watermark: i64,
    pub last_stable: i64,
    pub log_start: i64,
    /// The producer id and first offset of each aborted transaction.
    pub aborted: Vec<(i64, i64)>,
    /// Whole record batches.
    pub records: Vec<u8>,
}

pub fn decode_fetch_response(response: &[u8]) -> (i32, Vec<Fetched>) {
    let mut decoder = Decoder(response);
    let correlation_id = decoder.i32();
    assert_eq!((decoder.i32(), decoder.i16(), decoder.i32()), (0, 0, 0), "no throttling, no error and no fetch session");
    assert_eq!((decoder.i32(), decoder.text().as_str()), (1, "t"));
    let partitions = (0..decoder.i32()).map(|_| {
        let (index, error_code, high_watermark) = (decoder.i32(), decoder.i16(), decoder.i64());
        let (last_stable, log_start) = (decoder.i64(), decoder.i64());
        let aborted = (0..decoder.i32()).map(|_| (decoder.i64(), decoder.i64())).collect();
        assert_eq!(decoder.i32(), -1, "no preferred read replica");
        let size = decoder.i32();
        Fetched {
            index,
            error_code,
            high_watermark,
            last_stable,
            log_start,
            aborted,
            records: decoder.take(size as usize).to_vec(),
        }
    });
    let partitions = partitions.collect();
    assert!(decoder.0.is_empty());
    (correlation_id, partitions)
}
