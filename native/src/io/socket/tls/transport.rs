//! One socket of the inner `Sockets`, which carries a session's records.

use crate::io::socket::{BorrowingSockets, Receive, Send, SocketId};
use crate::io::{IoResult, SharedSlice};
use std::io::{ErrorKind, IoSlice, Write};

pub(super) struct Transport<'a> {
    pub inner: &'a mut dyn BorrowingSockets,
    pub socket: SocketId,
    /// Passed on with each write (MSG_MORE).
    pub has_more: bool,
}

impl Transport<'_> {
    pub fn receive(&mut self, buffer: &mut [u8]) -> IoResult<usize> {
        // SAFETY: the buffer is borrowed for the whole call, and `BorrowingSockets` keep no slice.
        let target = unsafe { SharedSlice::from_raw(buffer.as_mut_ptr(), buffer.len() as u32) };
        let mut receives = [Receive { socket: self.socket, target, result: Ok(0) }];
        self.inner.receive(&mut receives);
        receives[0].result
    }
}

impl Write for Transport<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> std::io::Result<usize> {
        let mut raw = [SharedSlice::EMPTY; 16];
        for (raw, slice) in raw.iter_mut().zip(slices) {
            // SAFETY: the slices are borrowed for the whole call, and `BorrowingSockets` neither keep nor write them.
            *raw = unsafe { SharedSlice::from_raw(slice.as_ptr().cast_mut(), slice.len() as u32) };
        }
        let slices = 0..slices.len().min(raw.len());
        let mut sends = [Send { socket: self.socket, slices, has_more: self.has_more, result: Ok(0) }];
        self.inner.send(&raw, &mut sends);
        match sends[0].result {
            Ok(0) => Err(ErrorKind::WouldBlock.into()),
            result => result.map_err(|error| std::io::Error::from_raw_os_error(error.0)),
        }
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
