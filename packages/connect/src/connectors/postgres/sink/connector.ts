import { defineSink } from '../../../api/sink.js';
import { validateWithDatabase } from '../database.js';
import { offsetsTableName, sinkFields } from './config.js';
import { StoredOffsets } from './offsets.js';
import { PostgresSinkTask } from './task.js';

export const postgresSink = defineSink({
  name: 'postgres-sink',
  description: 'Applies change events or plain records to PostgreSQL tables, exactly once.',
  config: sinkFields,
  validate: (context) =>
    validateWithDatabase(context, async (database) => {
      if (await new StoredOffsets(database, context.name).isWritable()) return {};
      return { 'database.user': `the role cannot create or update the table ${offsetsTableName}. Grant it CREATE on its schema` };
    }),
  open: PostgresSinkTask.open,
});
