//! Finds frame boundaries in a connection's input. Pure functions.

mod kafka;
pub mod websocket;

pub use kafka::FRAME_SIZE_LIMIT;

/// The framing protocol of a `Net`'s connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Framing {
    #[default]
    Kafka,
    /// An HTTP request head, followed by RFC 6455 frames.
    WebSocket,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameScan {
    /// The frame is incomplete.
    Partial(FrameSize),
    /// A complete frame of `total` bytes, of which the first `prefix` are its header.
    Complete {
        prefix: usize,
        total: usize,
    },
    Invalid(FrameError),
}

/// The size of an incomplete frame, including its prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameSize {
    /// A lower bound: this many bytes are needed before the size is known.
    AtLeast(usize),
    Exactly(usize),
}

impl FrameSize {
    #[must_use]
    pub fn lower_bound(self) -> usize {
        match self {
            Self::AtLeast(size) | Self::Exactly(size) => size,
        }
    }

    #[must_use]
    pub fn exact(self) -> Option<usize> {
        match self {
            Self::AtLeast(_) => None,
            Self::Exactly(size) => Some(size),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    NegativeSize,
    TooLarge,
    Http,
    Tls,
    /// The bytes are not a valid RFC 6455 client frame.
    ProtocolViolation,
}

impl Framing {
    /// Scans for a frame at the start of `bytes`. `is_first` means that this is the connection's first frame.
    #[must_use]
    pub fn scan(self, bytes: &[u8], frame_size_max: u32, is_first: bool) -> FrameScan {
        match self {
            Self::Kafka => kafka::scan(bytes, frame_size_max, is_first),
            Self::WebSocket if is_first => websocket::scan_handshake(bytes),
            Self::WebSocket => websocket::scan(bytes, frame_size_max),
        }
    }
}
