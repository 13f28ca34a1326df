// The messages between a gateway, which serves client connections, and a shard, which stores partitions. They travel in the slots
// of rings: one-way queues in shared memory (ts/rpc/ring/layout.ts). Requests, replies and produced batches use separate rings.
//
// Say gateway 2 reads from offset 100 of the partition with handle 7. A handle is the shard's number for a partition.
//
// 1. The gateway reserves space for the reply (`linkLimits`), and writes a `read` request with target 7. Its sequence number is
//    10, so the request id is 10 * 65 + 2 = 652 (`linkRequestId`).
// 2. The shard writes a reply with id 652. If the batches are still in the batch rings, it can send slices: each says where one
//    batch is in that memory, so nothing is copied. Other replies to a read hold the bytes, or name a buffer or a file region.
// 3. The gateway finds the pending request by its id, completes it, and frees the reply's slot.
//
// A lease is a reader's claim on data. The gateway leases ring memory while it uses slices, so that it is not overwritten. The
// leases in these messages are numbers for file regions, which stay unchanged until the gateway sends `releaseLease`.
//
// A generation is a version of a partition's log. Compaction rewrites batches and so starts a new one. A read reply names its
// generation, and a later read can ask for it to get the same bytes. That fails once compaction has deleted the old files.
//
// ```
//   slot      target     flags   request id                  payload
//   request   handle     kind    sequence * 65 + gateway     words
//   reply     handle     kind    the request's, or 0         words, then bytes
//   batch     handle     acks    sequence * 65 + gateway     the batch; read by native code, which echoes the request id
// ```
//
// A reply has id 0 if it answers no single request. `tail` and `recalled` are notifications, and `appended` has the ids of its
// batches in the payload.
//
// Words are 64-bit floats, which represent every offset exactly. A payload starts at a multiple of 32 bytes.
//
// A failure is encoded as JSON, because it is rare and contains text. The reply to a read that overlaps aborted transactions
// goes by message port, because no space is reserved for their list.

import { assert } from '@millrace/common/assert';
import type { Isolation } from '@millrace/protocol/offset';
import { boundsWords } from '../../../model/read-bounds.js';
import { layout as ringLayout } from '../layout.js';

/** `largeRead` is a read whose bytes arrive by message port, so they take no space in the reply ring. */
export const requestKind = {
  read: 1,
  find: 2,
  epochEnd: 3,
  describe: 4,
  watch: 5,
  unwatch: 6,
  largeRead: 7,
  raiseLogStart: 8,
  producers: 9,
  /** Releases the lease on a file region. Has no reply. */
  releaseLease: 10,
  /** Returns a reply buffer to the shard's pool. Has no reply. */
  releaseBuffer: 11,
  /**
   * Sent before the coordinator is asked whether a transaction includes this partition (KIP-890). Words: producer id, epoch, base
   * sequence. The reply is a guard, a number that identifies this verification, or 0 if the transaction is already open here.
   */
  beginVerification: 12,
  /**
   * Sent once the coordinator has agreed. Words: producer id, epoch, guard, coordinator epoch. The reply is 1, or 0 if the shard
   * has dropped the guard, as when a marker has ended the transaction meanwhile. A late batch must not open it again.
   */
  confirmVerification: 13,
  /** Addressed to the shard, not to a partition. */
  openTransactions: 14,
  /** The reply is the id of the partition's key index, or 0. */
  keyIndex: 15,
} as const;

export const replyKind = {
  /** Acknowledgements of many batches, `appendedWords` words each. */
  appended: 1,
  failed: 2,
  /** A read header followed by slices in ring memory. */
  slices: 3,
  /** A read header followed by the bytes read. */
  bytes: 4,
  /** The result words of any other request. */
  result: 5,
  /** Unsolicited: the high watermark of a watched partition has advanced. Laid out like `slices`. */
  tail: 6,
  /** The first batch of a read exceeds the requested size. Carries the batch's size. */
  sizeRequired: 7,
  /** A read header followed by a file region: lease, file, position. */
  fileRegion: 8,
  /** Unsolicited: the shard needs the named lease back. */
  recalled: 9,
  /** A read header followed by the index of a pooled reply buffer. */
  pooledBuffer: 10,
} as const;

/** Flags in the third word of a read request: the reply forms allowed besides plain bytes. Reply buffers replace slices. */
export const replyForms = { inReplyBuffer: 1, inFiles: 2 } as const;
/** Another flag in that word: the request has a fifth word, the generation to read. */
export const rereadFlag = 4;

/** The word of a read or find request that gives its isolation level. */
export function isolationWord(isolation: Isolation | undefined): number {
  return isolation === 'read_committed' ? 1 : 0;
}

export const wordSize = 8;

/** The slot flag of a batch that is acknowledged once the leader has stored it. See native/src/storage/append.rs. */
export const acksLeaderFlag = 4;
/** The slot flags of a transaction marker. A strict one has transaction version 2 or later. */
export const markerFlag = { classic: 1, strict: 3 } as const;
/** The slot flags of an `AppendCondition`. The payload is its offset as a little-endian u64, and then the batches. */
export const conditionFlag = { import: 8, 'unchanged-from': 32, 'latest-at': 64 } as const;

/**
 * A description: log start offset, high watermark, last stable offset, leader epoch, size, segment count, log end, and flags. The
 * cleaned offset and dirty size of a compacted partition come after it, or the local log start, remote end, remote size and
 * upload lag of a tiered one, then the size of a key index, and then the node ID and end of each follower.
 */
export const descriptionWords = 8;
export const descriptionFlag = {
  highWatermarkKnown: 1,
  replicated: 2,
  compacted: 4,
  uncleanable: 8,
  tiered: 16,
  logStartKnown: 32,
  keyIndexed: 64,
} as const;
/** Followers beyond this length are left out, so that a description fits the space reserved for any reply. */
export const descriptionWordsMax = 28;

/** Request id, base offset, next offset, timestamp, leader epoch, log start offset, flags. */
export const appendedWords = 7;
/** Bits of an acknowledgement's flags. */
export const appendedFlag = { buffered: 1, duplicate: 2 } as const;

/** The words of a read header that follow its bounds. `count` is a number of slices, or of bytes. */
export const readWord = {
  base: boundsWords,
  next: boundsWords + 1,
  leaderEpoch: boundsWords + 2,
  isCommitted: boundsWords + 3,
  generation: boundsWords + 4,
  count: boundsWords + 5,
} as const;
export const readWords = readWord.count + 1;
/** The words of a slice: ring, high half of the position, low half, byte offset in the ring's data area, size. */
export const sliceWords = 5;
/** Lease, file, position. */
export const fileRegionWords = 3;
/** Maximum slices in one reply. */
export const slicesMax = 256;

/** Producer id, epoch, last sequence, timestamp, coordinator epoch, first offset of the open transaction or -1. */
export const producerWords = 6;
/** Maximum producers in one reply. */
export const producersMax = 1000;

/** Handle, producer id, epoch, first offset, start time, high watermark. */
export const openTransactionWords = 6;
/** Maximum open transactions in one reply. */
export const openTransactionsMax = 1000;

/**
 * A request id modulo this value is the sending gateway, so a shard needs no lookup table. The last value stands for the
 * shard itself.
 */
const gatewaysMax = ringLayout.leasesMax + 1;
const shardItself = gatewaysMax - 1;

/** The request id of a batch or a request. Both share one sequence, because a failure carries only the id. */
export function linkRequestId(sequence: number, gateway: number): number {
  assert(gateway < shardItself, `at most ${shardItself} gateways are supported`);
  return sequence * gatewaysMax + gateway;
}

/** The request id of a batch written by a coordinator on the shard. */
export function internalRequestId(sequence: number): number {
  return sequence * gatewaysMax + shardItself;
}

export function isInternal(requestId: number): boolean {
  return gatewayOf(requestId) === shardItself;
}

export function gatewayOf(requestId: number): number {
  return requestId % gatewaysMax;
}

/** Maximum size of a reply, including its slot header but not the bytes or slices that were requested. */
const replySizeMax = 256;
/** Maximum size of an encoded failure. Longer messages are truncated. */
export const failureSizeMax = replySizeMax - ringLayout.slotHeaderSize;

/** Limits on a gateway's in-flight work that guarantee space for the result of every request. */
export function linkLimits(replyCapacity: number) {
  return {
    /** An append may wait long for followers, so a small ring must not lower this. Its reply queues if necessary. */
    appendsMax: Math.max(1024, replyCapacity / 4 / replySizeMax),
    /** Read data takes at most a quarter. */
    readSizeMax: replyCapacity / 4,
    requestsMax: Math.floor(replyCapacity / 8 / replySizeMax),
  } as const;
}

/** A reply with more data than this goes by message port. The rings of a node with many threads are small. */
export function inRingSizeMax(replyCapacity: number): number {
  return replyCapacity / 16;
}

/** Maximum size of an ordinary read. A larger batch needs a `largeRead`. */
export function bytesMax(replyCapacity: number): number {
  return Math.max(inRingSizeMax(replyCapacity), 64 << 10);
}
