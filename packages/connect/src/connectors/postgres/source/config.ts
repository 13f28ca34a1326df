import { type ConfigOf, field } from '../../../api/config.js';
import { parseRegex } from '../../../config/patterns.js';
import { displayName, type TableName } from '../catalog.js';
import { connectionFields } from '../connection-config.js';
import { offsetsTableName } from '../sink/config.js';
import { decimalModes } from '../types/mapping.js';

const compile = (pattern: string) => parseRegex(pattern, true);

function patterns(description: string) {
  const check = (list: readonly string[]) => {
    try {
      list.forEach(compile);
      return undefined;
    } catch (error) {
      return `must be regular expressions: ${(error as Error).message}`;
    }
  };
  return field.list(description, { default: [], check });
}

const checkName = (name: string) =>
  /^[a-z0-9_]{1,63}$/.test(name) ? undefined : 'must be at most 63 lowercase letters, digits and underscores';

export const sourceFields = {
  ...connectionFields,
  'topic.prefix': field.string('The changes of a table go to the topic PREFIX.SCHEMA.TABLE.', {
    check: (prefix) => (/^[\w.-]+$/.test(prefix) ? undefined : 'must contain only letters, digits, ".", "_" and "-"'),
  }),
  'plugin.name': field.choice('The logical decoding plugin.', ['pgoutput'], { default: 'pgoutput' }),
  'slot.name': field.string('The replication slot. Each connector needs its own.', { default: 'debezium', check: checkName }),
  'slot.failover': field.boolean('Whether PostgreSQL 17 or later may synchronize the slot to its standbys.', { default: false }),
  'publication.name': field.string('The publication to read.', { default: 'dbz_publication', check: checkName }),
  'publication.autocreate.mode': field.choice(
    'Whether the connector publishes the selected tables, all tables, or none.',
    ['filtered', 'all_tables', 'disabled'],
    { default: 'filtered' },
  ),
  'schema.include.list': patterns('Regular expressions for the schemas to capture.'),
  'schema.exclude.list': patterns('Regular expressions for the schemas to leave out.'),
  'table.include.list': patterns('Regular expressions for the tables to capture, as SCHEMA.TABLE.'),
  'table.exclude.list': patterns('Regular expressions for the tables to leave out, as SCHEMA.TABLE.'),
  'column.include.list': patterns('Regular expressions for the columns in values, as SCHEMA.TABLE.COLUMN.'),
  'column.exclude.list': patterns('Regular expressions for the columns to leave out of values, as SCHEMA.TABLE.COLUMN.'),
  'field.name.adjustment.mode': field.choice(
    'With avro, "_" replaces the characters of column names that Avro and Protobuf do not allow.',
    ['none', 'avro'],
    { default: 'none' },
  ),
  'snapshot.mode': field.choice('Whether to read the existing rows first.', ['initial', 'no_data', 'never'], {
    default: 'initial',
  }),
  'tombstones.on.delete': field.boolean('Whether a tombstone follows each delete event.', { default: true }),
  'skipped.operations': field.list('The operations to leave out: c, u, d, t or none.', {
    default: ['none'],
    check: (list) => (list.every((item) => /^([cudt]|none)$/.test(item)) ? undefined : 'must list c, u, d, t or none'),
  }),
  'decimal.handling.mode': field.choice('How numeric and money values are written.', decimalModes, { default: 'precise' }),
  'interval.handling.mode': field.choice(
    'Whether intervals are ISO 8601, or microseconds with 30.4375 days for a month.',
    ['string', 'numeric'],
    {
      default: 'string',
    },
  ),
  'event.converting.failure.handling.mode': field.choice(
    'Whether a value that its schema cannot express makes its change a bad record, or is replaced with a warning.',
    ['fail', 'warn'],
    { default: 'fail' },
  ),
  'heartbeat.interval.ms': field.integer('How often the slot advances while no captured table changes.', {
    default: 5000,
    min: 0,
  }),
  'status.update.interval.ms': field.integer('How often the connector reports to the server. Keep it below wal_sender_timeout.', {
    default: 1000,
    min: 10,
    max: 60_000,
  }),
};

export type SourceConfig = ConfigOf<typeof sourceFields>;

/** How often a task checks the server's setup: the published tables, and the standbys. */
export const checkIntervalMs = (config: SourceConfig): number => 10 * config['status.update.interval.ms'];

function isIncluded(config: SourceConfig, kind: 'schema' | 'table' | 'column', name: string): boolean {
  const matches = (pattern: string) => compile(pattern).testExact(name);
  const included = config[`${kind}.include.list`];
  return (included.length === 0 || included.some(matches)) && !config[`${kind}.exclude.list`].some(matches);
}

/** Whether the settings select a table. The sink's offsets table never is, because each copied change would change it again. */
export function selectsTable(config: SourceConfig, table: TableName): boolean {
  return (
    table.name !== offsetsTableName &&
    isIncluded(config, 'schema', table.schema) &&
    isIncluded(config, 'table', displayName(table))
  );
}

export function selectsColumn(config: SourceConfig, table: TableName, column: string): boolean {
  return isIncluded(config, 'column', `${displayName(table)}.${column}`);
}
