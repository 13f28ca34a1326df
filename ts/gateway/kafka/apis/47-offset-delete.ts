import { actions } from '../../../model/security/actions.js';
import { offsetDelete } from '../../../wire/kafka/schema/47-offset-delete.js';
import { deleteOffsets } from '../../operations/delete-offsets.js';
import { AuthorizedItems, errorPerPartition } from './authorized.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const offsetDeleteHandler = apiHandler(offsetDelete, ({ operations, access }, { groupId, topics }, respond) => {
  const requested = topics.map(({ name, partitions }) => ({
    name,
    topicId: undefined,
    partitions: partitions.map(({ partitionIndex }) => ({ partition: partitionIndex })),
  }));
  const authorized = new AuthorizedItems(requested, ({ name }) => access.check(actions.consume(name)));
  deleteOffsets(operations, { groupId, topics: authorized.allowed }, (deleted) => {
    const details = { group: groupId, topics: authorized.allowed.map(({ name }) => name) };
    access.recordChange('delete-offsets', details, deleted.ok ? undefined : deleted.error.error);
    if (!deleted.ok) {
      respond({ errorCode: groupCode(deleted.error.error), topics: [] });
      return;
    }
    const errors = authorized.merge(deleted.value, errorPerPartition);
    const outcomes = requested.map(({ name, partitions }, at) => ({
      name,
      partitions: partitions.map(({ partition }, index) => {
        return { partitionIndex: partition, errorCode: groupCode(errors[at]?.[index]) };
      }),
    }));
    respond({ errorCode: 0, topics: outcomes });
  });
});
