import type { Recovery } from '../image.js';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

/**
 * Replaces what the cluster remembers of `millrace cluster recover`.
 *
 * ```
 * first producer ID u64 · count u32 and text per former cluster ID · count u32 · per topic: topic ID (16 bytes) · factor varint
 * ```
 */
export interface RecoverySet {
  readonly type: 'recovery-set';
  readonly recovery: Recovery;
}

export const recoverySet: Kind<RecoverySet> = {
  kind: 25,
  encode({ recovery: { producerIdsStart, formerClusterIds, replicationFactors } }, fields) {
    fields.u64(producerIdsStart).u32(formerClusterIds.length);
    for (const clusterId of formerClusterIds) fields.text(clusterId);
    fields.u32(replicationFactors.size);
    for (const [topicId, factor] of replicationFactors) {
      encodeTopicId(topicId, fields);
      fields.varint(factor);
    }
  },
  decode(fields) {
    const recovery = {
      producerIdsStart: fields.safeU64(),
      formerClusterIds: fields.list(() => fields.text()),
      replicationFactors: new Map(fields.list(() => [decodeTopicId(fields), fields.varint()] as const)),
    };
    return { type: 'recovery-set', recovery };
  },
};
