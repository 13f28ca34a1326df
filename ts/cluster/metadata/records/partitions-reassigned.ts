import type { Reassignment } from '@millrace/protocol/admin/reassignment';
import type { TopicId } from '@millrace/protocol/ids';
import type { FieldReader } from './fields.js';
import type { Kind } from './kind.js';
import {
  decodeNodes,
  decodeState,
  encodeNodes,
  encodeState,
  type PartitionChange,
  type PartitionsChanged,
} from './partitions-changed.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Like `partitions-changed`, for changes of which at least one leaves a reassignment in progress.
 *
 * ```
 * topic ID (16 bytes) · count u32 · per change:
 *   the fields of `partitions-changed` · the original replicas (none if there is no reassignment, and then nothing follows) ·
 *   the target replicas · throttle (0 for none)
 * ```
 */
export interface PartitionsReassigned extends Omit<PartitionsChanged, 'type'> {
  readonly type: 'partitions-reassigned';
}

export const partitionsReassigned: Kind<PartitionsReassigned> = {
  kind: 19,
  encode({ topicId, changes }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(changes.length);
    for (const { partition, state } of changes) {
      const { reassignment } = state;
      encodeState(state, fields.varint(partition));
      encodeNodes(reassignment?.original ?? [], fields);
      if (reassignment === undefined) continue;
      encodeNodes(reassignment.target, fields);
      fields.varint(reassignment.throttle ?? 0);
    }
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const changes = fields.list(() => {
      const [partition, state, reassignment] = [fields.varint(), decodeState(fields), decodeReassignment(fields)];
      return { partition, state: { ...state, ...(reassignment && { reassignment }) } };
    });
    return { type: 'partitions-reassigned', topicId, changes };
  },
};

function decodeReassignment(fields: FieldReader): Reassignment | undefined {
  const original = decodeNodes(fields);
  if (original.length === 0) return undefined;
  const [target, throttle] = [decodeNodes(fields), fields.varint()];
  return throttle === 0 ? { original, target } : { original, target, throttle };
}

/** The record for these changes: the older and shorter kind, if it can hold them. */
export function partitionsRecord(
  topicId: TopicId,
  changes: readonly PartitionChange[],
): PartitionsChanged | PartitionsReassigned {
  const isReassigned = changes.some(({ state }) => state.reassignment !== undefined);
  return { type: isReassigned ? 'partitions-reassigned' : 'partitions-changed', topicId, changes };
}
