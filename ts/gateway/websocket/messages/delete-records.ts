import { offset } from '@millrace/protocol/offset';
import { deleteRecordsAtLeader } from '../../operations/delete-records.js';
import type { MessageHandler } from './handler.js';

export const deleteRecords: MessageHandler<'deleteRecords'> = (context, requestId, body, access) => {
  const deletion = { topic: body.topic, partition: body.partition, before: offset(body.offset) };
  deleteRecordsAtLeader(context.operations.leaders, deletion, (result) => {
    access.recordChange('delete-records', deletion, result.ok ? undefined : result.error.error);
    if (result.ok) context.respond(requestId, { deleteRecords: {} });
    else context.fail(requestId, result.error);
  });
};
