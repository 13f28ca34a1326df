import { mapStepwise } from '@millrace/common/stepwise';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { offsetDelete } from '@millrace/protocol/kafka/schema/47-offset-delete';
import { actions } from '@millrace/protocol/security/actions';
import { deleteOffsets } from '../../operations/delete-offsets.js';
import { AuthorizedItems, errorPerPartition } from './authorized.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const offsetDeleteHandler = apiHandler(offsetDelete, function* ({ operations, access }, { groupId, topics }, respond) {
  const requested = yield* mapStepwise(topics, ({ name, partitions }) => ({
    name,
    topicId: undefined,
    partitions: partitions.map(({ partitionIndex }) => ({ partition: partitionIndex })),
  }));
  const authorized = yield* AuthorizedItems.check(requested, ({ name }) => access.check(actions.consume(name)));
  yield* deleteOffsets(operations, { groupId, topics: authorized.allowed }, (deleted) => {
    const details = { group: groupId, topics: authorized.allowed.map(({ name }) => name) };
    access.recordChange('delete-offsets', details, deleted.ok ? undefined : deleted.error.error);
    if (!deleted.ok) {
      respond({ errorCode: groupCode(deleted.error.error), topics: [] });
      return;
    }
    const errors = authorized.merge(deleted.value, errorPerPartition);
    const outcomes = mapLazily(requested, ({ name, partitions }, at) => ({
      name,
      partitions: partitions.map(({ partition }, index) => {
        return { partitionIndex: partition, errorCode: groupCode(errors[at]?.[index]) };
      }),
    }));
    respond({ errorCode: 0, topics: outcomes });
  });
});
