import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { topicIdOf } from '@millrace/protocol/ids';
import { type Isolation, type Offset, readEpochsMax } from '@millrace/protocol/offset';
import { isolationNameOf } from '@millrace/protocol/proto/enums';
import type { StartAt } from '@millrace/protocol/proto/generated/messages';
import type { Start } from '../../partitions/start.js';

/** Converts a `StartAt` from the wire. The value is `undefined` if the field is absent. */
export function startOf(wire: StartAt | null): Result<Start | undefined, Failure> {
  if (wire === null) return ok(undefined);
  switch (wire.where) {
    case 'beginning':
    case 'end':
      return ok({ at: wire.where });
    case 'offset':
      return ok({ at: 'offset', offset: wire.offset as Offset });
    case 'timestampMs':
      return ok({ at: 'timestamp', timestampMs: wire.timestampMs });
    case 'position': {
      const { topicId, offset, leaderEpoch } = wire.position;
      const id = topicIdOf(topicId);
      if (topicId.length > 0 && id === undefined)
        return failed({ error: 'invalid-request', message: 'a topic id must be 16 bytes long' });
      const epochs = wire.position.epochs.slice(-readEpochsMax);
      return ok({
        at: 'position',
        position: { topicId: id, offset: offset as Offset, leaderEpoch: leaderEpoch ?? undefined, epochs },
      });
    }
    default:
      return failed({ error: 'invalid-request', message: 'unknown kind of start position' });
  }
}

/** A level that a later protocol version adds gets the one that reveals less. */
export function isolationOf(wire: number): Isolation {
  return isolationNameOf(wire) ?? 'read_committed';
}
