// Builds the gateway's end of its *link* to each shard. A *gateway* is the half of a data thread that serves clients, and a
// *shard* is the half that stores partitions. wiring.ts has allocated the memory, and ../shard-subsystem.ts builds the other end.
//
// A link uses three *rings*, which are queues in shared memory: one for produced batches, one for other requests, and one for
// replies. After writing to a ring, a thread rings the reader's *doorbell*, an eventfd. Data that is too large for a ring goes
// through a message port. The gateway also reads recent batches straight from the shard's *hot* rings, under a *lease* that keeps
// that memory from being reused.

import type { MessagePort } from 'node:worker_threads';
import type { Clock } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import { encodeMarker, type TransactionMarker } from '@millrace/protocol/records/marker';
import { crc32c } from '../../native/codec.js';
import { selectByKey } from '../../native/key-index.js';
import { attachRingWriter } from '../../native/ring.js';
import { openDoorbell } from '../../native/wakeup.js';
import { Lease } from '../../rpc/ring/lease.js';
import type { BatchRing } from '../../rpc/ring/link/appends.js';
import { GatewayEnd } from '../../rpc/ring/link/gateway-end.js';
import { HotMemory } from '../../rpc/ring/link/hot-memory.js';
import { LargeBatches, type LinkPort } from '../../rpc/ring/link/large-batches.js';
import { RingViews, ringBytes, ringWords } from '../../rpc/ring/memory.js';
import { RingReader } from '../../rpc/ring/reader.js';
import type { Doorbell } from '../../rpc/ring/wakeup.js';
import { RingWriter } from '../../rpc/ring/writer.js';
import type { TickLoop } from './tick-loop.js';
import type { GatewayWiring, LinkEndWiring } from './wiring.js';

/** `onMessage` is called after each message is delivered, because the receiver then has work to do. */
export function linkPort<Out, In>(port: MessagePort, onMessage: () => void): LinkPort<Out, In> {
  return {
    send: (message, transfer) => port.postMessage(message, [...transfer]),
    receive: (callback) => {
      port.on('message', (message: In) => {
        callback(message);
        onMessage();
      });
      // Only the control port keeps the thread alive.
      port.unref();
    },
  };
}

export interface GatewayLinkOptions {
  readonly loop: TickLoop;
  readonly clock: Pick<Clock, 'wallMs'>;
  /** This thread's doorbell. */
  readonly doorbell: number;
  /** Maximum bytes in flight to one shard in batches too large for a ring. */
  readonly largeSizeMax: number;
  /** Maximum bytes in flight from all shards in read results too large for a ring. */
  readonly largeReadSizeMax: number;
  /** Called for each native call that copies a batch. */
  readonly onCopy?: () => void;
  /** Pauses or resumes fast path appends to a shard. While they are paused, native code leaves them to TypeScript. */
  readonly hold: (shard: number, isHeld: boolean) => void;
  /**
   * A shard lends segment files to the gateway for zero-copy sends. This is called when it wants one back. All sending from that
   * file must stop.
   */
  readonly onRecall: (file: number) => void;
}

/** Opens a gateway's ends of its shard links, indexed by shard, and adds them to this thread's loop. */
export function openGatewayLinks(wiring: GatewayWiring, options: GatewayLinkOptions): readonly GatewayEnd[] {
  const reads = new Semaphore(options.largeReadSizeMax);
  const ends = wiring.links.map((link) => gatewayEnd(wiring, link, options, reads));
  for (const end of ends) options.loop.add(end, [end]);
  return ends;
}

function gatewayEnd(
  wiring: GatewayWiring,
  { memory, port, doorbell }: LinkEndWiring,
  options: GatewayLinkOptions,
  reads: Semaphore,
): GatewayEnd {
  const { loop, largeSizeMax } = options;
  const doorbellOf = (id: number): Doorbell => (id === options.doorbell ? loop.ownDoorbell : openDoorbell(id));
  const bell = doorbellOf(doorbell);
  const writer = attachRingWriter(ringBytes(memory.batches), wiring.gateway, openDoorbell(doorbell));
  const batchRing: BatchRing = {
    put: (handle, flags, requestId, batch, prefix) => {
      options.onCopy?.();
      const result = writer.put(handle, flags, requestId, batch, prefix);
      if (result === true) bell.ring();
      return typeof result === 'string' ? result : undefined;
    },
    stopWaiting: () => writer.stopWaiting(),
  };
  const rings = {
    batches: batchRing,
    requests: new RingWriter(memory.requests, bell),
    requestWords: ringWords(memory.requests),
    replies: new RingReader(memory.replies, bell),
    replyWords: ringWords(memory.replies),
    replyCapacity: memory.replies.capacity,
    selectByKey,
    encodeMarker: (marker: TransactionMarker) => encodeMarker(marker, marker.decidedMs ?? options.clock.wallMs(), crc32c),
  };
  const { onRecall } = options;
  const hot = (wiring.hotRings[memory.shard] ?? []).map((ring) => {
    return { data: new RingViews(ring).data, lease: new Lease(ring, wiring.gateway, bell) };
  });
  const batches = new LargeBatches(
    linkPort(port, () => loop.wakeSoon()),
    largeSizeMax,
    (isHeld) => options.hold(memory.shard, isHeld),
  );
  return new GatewayEnd(wiring.gateway, rings, new HotMemory(hot), { batches, reads, onRecall });
}
