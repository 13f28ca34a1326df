import { failed, ok } from '@millrace/common/result';
import { object } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { repeatable, uint32 } from './command.js';
import type { Decision } from './decision.js';

/** The producer IDs from `first` (inclusive) to `end` (exclusive). */
export interface ProducerIds {
  readonly first: number;
  readonly end: number;
}

const blockSize = 1000;

export const producerIdCommands = {
  allocateProducerIds: repeatable(object({ nodeId: uint32 }), (image, { nodeId }) => allocateProducerIds(image, nodeId)),
};

/** Allocates a block of producer IDs to a node. IDs still unused when the node stops are skipped and never reissued. */
export function allocateProducerIds(image: Image, nodeId: number): Decision<ProducerIds> {
  const first = image.producerIdsEnd;
  const end = first + blockSize;
  if (!Number.isSafeInteger(end)) return failed({ error: 'internal', message: 'all producer IDs have been used' });
  return ok({ records: [{ type: 'producer-ids-taken', nodeId, end }], response: { first, end } });
}
