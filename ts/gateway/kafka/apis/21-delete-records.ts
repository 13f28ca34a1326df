import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { deleteRecords } from '@millrace/protocol/kafka/schema/21-delete-records';
import { type Offset, offset as offsetOf } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import { deleteRecords as deleteRecordsOperation } from '../../operations/delete-records.js';
import { eachAllowedPartition } from './each-partition.js';
import { apiHandler, codeOf } from './handler.js';
import { isLedElsewhere, notLeader, routeIn } from './leadership.js';

/** The special offset that deletes all records up to the high watermark. */
const everything = -1;

type Response = Encodable<typeof deleteRecords.response.fields>['topics'][number]['partitions'][number];

export const deleteRecordsHandler = apiHandler(deleteRecords, ({ operations, access }, { topics }, respond) => {
  return eachAllowedPartition(
    topics,
    {
      denialOf: ({ name }) => access.check(actions.deleteRecords(name)),
      denied: ({ partitionIndex }, denial): Response => ({ partitionIndex, lowWatermark: -1, errorCode: codeOf(denial) }),
    },
    ({ name }, { partitionIndex, offset }, report: (response: Response) => void) => {
      const onResult = (result: Result<Offset, Failure>) =>
        report({
          partitionIndex,
          lowWatermark: result.ok ? result.value : -1,
          errorCode: result.ok ? 0 : codeOf(result.error),
        });
      const { view } = operations.routing;
      if (isLedElsewhere(view, routeIn(view, name, partitionIndex))) return onResult(failed(notLeader));
      if (offset < everything) return onResult(failed({ error: 'offset-out-of-range' }));
      const before = offset === everything ? undefined : offsetOf(offset);
      const deletion = { topic: name, partition: partitionIndex, before };
      deleteRecordsOperation(operations.routing, deletion, (result) => {
        access.recordChange('delete-records', deletion, result.ok ? undefined : result.error.error);
        onResult(result);
      });
    },
    (responses) => respond({ topics: topics.map(({ name }, index) => ({ name, partitions: responses[index] ?? [] })) }),
  );
});
