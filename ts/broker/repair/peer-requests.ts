// The requests about repair that one node sends to another over their control link, as JSON.

import type { ScrubStatus } from '@millrace/protocol/admin/scrub';
import { anyText, array, boolean, count, object, oneOf, optional, partitionName, text, typed, union } from '../../rpc/schema.js';

const scrubStatus = typed<ScrubStatus>({
  progress: optional(typed({ isRequested: boolean, checkedReplicas: count, totalReplicas: count, checkedBytes: count })),
  completedAt: optional(count),
  repairingCount: count,
  damagedCount: count,
  damaged: array(typed({ topic: text, partition: count, offset: optional(count), file: optional(text), state: anyText })),
  repairedCount: count,
  droppedCount: count,
  dropped: array(
    typed({ topic: text, partition: count, cause: anyText, firstOffset: count, lastOffset: optional(count), path: text }),
  ),
});

/** The batches are in base64. */
export const copyCall = {
  request: object({ kind: oneOf('copy'), ...partitionName, offset: count }),
  response: object({ batches: text }),
};
/** The node responds once it has read its whole replica. */
export const verifyCall = {
  request: object({ kind: oneOf('verify'), ...partitionName }),
  response: object({ isIntact: boolean }),
};
export const statusCall = { request: object({ kind: oneOf('status', 'scrub') }), response: scrubStatus };

export const peerRequest = union(copyCall.request, verifyCall.request, statusCall.request);
