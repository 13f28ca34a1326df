// A ring is a queue in shared memory from producer threads to one consumer thread. Each message takes one slot. The producer
// claims a slot, fills it and publishes it by advancing the tail, and the consumer frees slots by advancing the head. Other
// threads can read slots in place under a lease, which keeps them from being overwritten. A doorbell is an eventfd that wakes a
// sleeping thread.
//
// The memory layout of a ring, and the writer of each field. Mirrors native/src/ring/layout.rs, which also describes the
// slots and the rationale. test/fixtures/ring-layout.json pins both.
//
// ```
//  byte   word             size  single writer  read by
//     0   magic             8    initialise     all          written once, before any other
//     8   format            4    initialise     all          thread knows the ring
//    12   lease count       4    initialise     all
//    16   capacity          8    initialise     all
//    24   cache size        8    initialise     native code
//   128   tail              8    producer       consumer     end of the published slots
//   136   wanted head       8    producer       consumer     0, or the head at which a failed claim would fit
//   144   ended             4    producer       consumer     1: nothing more will be published
//   256   head              8    consumer       producer     bytes below it are free to overwrite
//   264   sleeping          4    consumer       producer     1: ring the doorbell after publishing
//   268   closed            4    consumer       producer     1: claims are rejected
//   384   floor             8    consumer       readers      no new lease can be taken below it
//   512   read position     8    consumer       inspection   everything below it has been read
//   640   claims                 native producers, under a lock that also covers their other words
//  4096   lease[0..64]      8    reader N       consumer     oldest position in use, or NONE; one per 64 bytes
//  8192   data              capacity
// ```
//
// JavaScript's Atomics are sequentially consistent. Each handshake of native/src/ring/header.rs (store own word, fence, load
// the other side's) is therefore just a store followed by a load here, with no fence.
//
// Positions are 64-bit and exceed a double's exact range after 35 days at 3 GB/s. They are therefore bigints, which cost 15
// ns more per slot than 32-bit values. Sizes and byte offsets within the ring are numbers.

export const layout = {
  magic: 7453010373510981997n,
  leaseNone: 18446744073709551615n,
  format: 2,
  stateClaimed: 0,
  statePublished: 1,
  stateHole: 2,
  statePad: 3,
  headerSize: 8192,
  capacityMin: 65536,
  capacityMax: 1073741824,
  alignmentSlack: 4096,
  leasesMax: 64,
  leaseStride: 64,
  slotHeaderSize: 32,
  slotAlignment: 32,
  slotPayloadSize: 0,
  slotState: 4,
  slotTarget: 8,
  slotFlags: 12,
  slotRequestId: 16,
  wordMagic: 0,
  wordFormat: 8,
  wordLeaseCount: 12,
  wordCapacity: 16,
  wordTail: 128,
  wordWantedHead: 136,
  wordEnded: 144,
  wordHead: 256,
  wordSleeping: 264,
  wordClosed: 268,
  wordFloor: 384,
  wordReadPosition: 512,
  wordLeases: 4096,
} as const;

/** Ring bytes occupied by a slot with a payload of this size. */
export function slotSize(payloadSize: number): number {
  const size = layout.slotHeaderSize + payloadSize;
  return (size + layout.slotAlignment - 1) & -layout.slotAlignment;
}
