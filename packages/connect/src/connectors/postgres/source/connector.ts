import { defineSource } from '../../../api/source.js';
import { Database, validateWithDatabase } from '../database.js';
import { sourceHeaderOf } from '../types/encodings.js';
import { sourceFields } from './config.js';
import { dropPublication } from './publication.js';
import { dropSlot } from './slot.js';
import { capture } from './task.js';
import { findProblems } from './validation.js';

export const postgresSource = defineSource({
  name: 'postgres-source',
  aliases: ['io.debezium.connector.postgresql.PostgresConnector'],
  description: "Captures the rows and changes of PostgreSQL tables, in Debezium's format.",
  config: sourceFields,
  // Truncates and key changes are in order with other changes only within one partition.
  defaults: { 'topic.creation.default.partitions': '1' },
  // A second reader would advance the slot past changes that the first has not read.
  exclusiveResource: (config) => ({
    setting: 'slot.name',
    id: `postgres://${config['database.hostname']}:${config['database.port']}/${config['slot.name']}`,
  }),
  validate: (context) => validateWithDatabase(context, (database) => findProblems(database, context.config)),
  externalState: {
    warning: ({ 'slot.name': slot, 'publication.name': publication, 'database.dbname': database }) =>
      `The replication slot ${slot} and the publication ${publication} remain in the database ${database}. ` +
      "The slot retains WAL, which can fill the server's disk. If no other connector will use them, " +
      `run SELECT pg_drop_replication_slot('${slot}'); DROP PUBLICATION ${publication};`,
    async purge(context) {
      const database = await Database.connect(context);
      try {
        return `${await dropSlot(database, context)} ${await dropPublication(database, context.config)}`;
      } finally {
        database.close();
      }
    },
  },
  schemaHeader: sourceHeaderOf,
  read: capture,
});
