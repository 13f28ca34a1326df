// The requests about repair that one node sends to another over their control link, as JSON.

import type { ScrubStatus } from '@millrace/protocol/admin/scrub';
import { isTopicId, type PartitionName } from '@millrace/protocol/ids';
import { isCount, isRecord, isText, listOf, optional, shape } from '../../rpc/peer/json.js';

export type PeerRequest =
  /** The response is `{ batches }`, in base64. */
  | ({ readonly kind: 'copy'; readonly offset: number } & PartitionName)
  /** The response is `{ isIntact }`, once the node has read its whole replica. */
  | ({ readonly kind: 'verify' } & PartitionName)
  /** The response is a `ScrubStatus`. */
  | { readonly kind: 'status' | 'scrub' };

const partitionName = { topicId: (id: unknown) => isText(id) && isTopicId(id), partition: isCount };
const checks: Readonly<Record<string, (body: unknown) => boolean>> = {
  copy: shape({ ...partitionName, offset: isCount }),
  verify: shape(partitionName),
  status: isRecord,
  scrub: isRecord,
};

export function isPeerRequest(body: unknown): body is PeerRequest {
  const kind = isRecord(body) ? body['kind'] : undefined;
  return isText(kind) && Object.hasOwn(checks, kind) && checks[kind]?.(body) === true;
}

export function batchesIn(response: unknown): Uint8Array {
  return Buffer.from(isRecord(response) && isText(response['batches']) ? response['batches'] : '', 'base64');
}

export function saysIntact(response: unknown): boolean {
  return isRecord(response) && response['isIntact'] === true;
}

const isStatus = shape({
  progress: optional(
    shape({
      isRequested: (value) => typeof value === 'boolean',
      checkedReplicas: isCount,
      totalReplicas: isCount,
      checkedBytes: isCount,
    }),
  ),
  completedAt: optional(isCount),
  repairingCount: isCount,
  damagedCount: isCount,
  damaged: listOf(shape({ topic: isText, partition: isCount, offset: optional(isCount), file: optional(isText), state: isText })),
  repairedCount: isCount,
  droppedCount: optional(isCount),
  dropped: optional(
    listOf(
      shape({
        topic: isText,
        partition: isCount,
        cause: isText,
        firstOffset: isCount,
        lastOffset: optional(isCount),
        path: isText,
      }),
    ),
  ),
});

export function statusIn(response: unknown): ScrubStatus | undefined {
  return isStatus(response) ? (response as ScrubStatus) : undefined;
}
