import { BatchHeader } from '@millrace/protocol/records/header';
import { decodeMarker } from '@millrace/protocol/records/marker';
import type { InspectedBatch } from '../../native/inspection.js';

/** A batch as printed by `log dump`. */
export interface DumpRow {
  readonly topic: string;
  readonly partition: number;
  readonly base: number;
  readonly last: number;
  readonly epoch: number;
  readonly crc: number;
  /** Base offset of the segment that contains the batch. */
  readonly segment: number;
  readonly position: number;
  /** Path of the segment file, relative to the data directory. */
  readonly file: string;
  /** Present if the batch ends a transaction. */
  readonly marker?: DumpedMarker | undefined;
}

interface DumpedMarker {
  readonly type: 'commit' | 'abort';
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
}

/** `controlBytes` are the batch's bytes, if it is a control batch. */
export function dumpRow(batch: InspectedBatch, controlBytes?: Uint8Array): DumpRow {
  const { topic, topicId, partition, base, last, leaderEpoch, crc, segment, generation, position } = batch;
  const file = `topics/${topicId}-${partition}/${String(segment).padStart(20, '0')}${generation > 0 ? `-${generation}` : ''}.log`;
  return {
    topic,
    partition,
    base,
    last,
    epoch: leaderEpoch,
    crc,
    segment,
    position,
    file,
    marker: controlBytes && dumpMarker(controlBytes),
  };
}

function dumpMarker(batch: Uint8Array): DumpedMarker | undefined {
  const header = BatchHeader.parse(batch);
  const marker = header.ok ? decodeMarker(header.value, batch) : undefined;
  if (!header.ok || marker === undefined) return undefined;
  const { producerId, producerEpoch } = header.value;
  const type = marker.isCommit ? 'commit' : 'abort';
  return { type, producerId: Number(producerId), producerEpoch, coordinatorEpoch: marker.coordinatorEpoch };
}
