import { offsetDelete } from '../../../wire/kafka/schema/47-offset-delete.js';
import { deleteOffsets } from '../../operations/delete-offsets.js';
import { groupCode } from './group-codes.js';
import { apiHandler } from './handler.js';

export const offsetDeleteHandler = apiHandler(offsetDelete, ({ operations }, { groupId, topics }, respond) => {
  const requested = topics.map(({ name, partitions }) => ({
    name,
    topicId: undefined,
    partitions: partitions.map(({ partitionIndex }) => ({ partition: partitionIndex })),
  }));
  deleteOffsets(operations, { groupId, topics: requested }, (deleted) => {
    if (!deleted.ok) {
      respond({ errorCode: groupCode(deleted.error.error), topics: [] });
      return;
    }
    const outcomes = requested.map(({ name, partitions }, at) => ({
      name,
      partitions: partitions.map(({ partition }, index) => {
        return { partitionIndex: partition, errorCode: groupCode(deleted.value[at]?.[index]) };
      }),
    }));
    respond({ errorCode: 0, topics: outcomes });
  });
});
