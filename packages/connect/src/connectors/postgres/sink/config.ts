import { type ConfigOf, field } from '../../../api/config.js';
import { connectionFields } from '../connection-config.js';
import { decimalModes } from '../types/mapping.js';

export const offsetsTableName = 'millrace_connect_offsets';

const variables = /\$\{(topic|table)\}/g;

export const sinkFields = {
  ...connectionFields,
  'table.name.format': field.string(
    `The table to write, as TABLE or SCHEMA.TABLE. \${topic} is the topic with "_" for ".", and \${table} is its part after the last ".".`,
    {
      default: `\${topic}`,
      check: (format) =>
        /^[^.{]+(\.[^.{]+)?$/.test(format.replace(variables, 'name'))
          ? undefined
          : `must be TABLE or SCHEMA.TABLE, and may use only \${topic} and \${table}`,
    },
  ),
  'primary.key.fields': field.list('The columns that identify a row. By default, the primary key of the table.', { default: [] }),
  'auto.create': field.boolean('Whether to create a table that does not exist.', { default: false }),
  'auto.evolve': field.boolean('Whether to add a column that does not exist.', { default: false }),
  'delete.enabled': field.boolean('Whether delete events and tombstones delete rows.', { default: true }),
  'truncate.enabled': field.boolean('Whether truncate events empty the table.', { default: true }),
  'decimal.handling.mode': field.choice("Debezium's setting, for its change events without a schema.", decimalModes, {
    default: 'precise',
  }),
};

export type SinkConfig = ConfigOf<typeof sinkFields>;

/** Returns the name of a topic's table, after the name of its schema if there is one. */
export function tableNameOf(config: SinkConfig, topic: string): string[] {
  const values = { topic: topic.replaceAll('.', '_'), table: topic.slice(topic.lastIndexOf('.') + 1) };
  return config['table.name.format'].replace(variables, (_, name: keyof typeof values) => values[name]).split('.');
}
