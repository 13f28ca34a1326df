// Debezium's outbox event router: turns each row that is inserted into an outbox table into the event that the row describes.

import { type ConfigOf, field } from '../api/config.js';
import { type Header, isRawJson, rawJson, type Schema } from '../api/records.js';
import { defineTransform, type TransformRecord } from '../api/transform.js';
import { regexField } from '../config/patterns.js';
import { logical } from '../connectors/postgres/types/names.js';
import { displayText, stringifyJson } from '../data/json.js';
import { BoundedCache, type Data, fieldOf, perSchema, requireStruct, type Struct } from '../data/values.js';
import { messageOf } from '../errors.js';
import { microsPerUnit } from './dates.js';
import { isChangeEvent, operationOf } from './new-record-state.js';
import { topicRenamer } from './routing.js';

const placementPattern = /^[^:]+:(header|envelope|partition)(:[^:]+)?$/;
const shownLengthMax = 200;

const settings = {
  'table.field.event.id': field.string('The column for the header "id".', { default: 'id' }),
  'table.field.event.key': field.string('The column for the key.', { default: 'aggregateid' }),
  'table.field.event.payload': field.string('The column for the value.', { default: 'payload' }),
  'table.field.event.timestamp': field.optional(
    field.string('The column for the timestamp. The default is the time at which the connector read the row.'),
  ),
  'table.field.event.schema.version': field.optional(field.string("The column for the version of the envelope's schema.")),
  'table.field.event.type': field.optional(field.string('Has no effect: use table.fields.additional.placement.')),
  'table.fields.additional.placement': field.list(
    'More columns, as COLUMN:PLACE or COLUMN:PLACE:NAME. The place is header, envelope or partition.',
    {
      default: [],
      check: (items) =>
        items.every((item) => placementPattern.test(item))
          ? undefined
          : 'must be a list such as type:header:eventType,version:envelope,shard:partition',
    },
  ),
  'table.expand.json.payload': field.boolean('Whether a text payload is written as JSON instead of as a string.', {
    default: false,
  }),
  'table.op.invalid.behavior': field.choice(
    'With warn or error, an UPDATE of the table is logged and has no event. With fatal, it is a bad record.',
    ['warn', 'error', 'fatal'],
    { default: 'warn' },
  ),
  'route.by.field': field.string('The column that selects the topic.', { default: 'aggregatetype' }),
  'route.topic.regex': regexField(
    'Must match the whole value of that column. Other rows are bad records.',
    '(?<routedByValue>.*)',
  ),
  'route.topic.replacement': field.string('The name of the topic.', { default: `outbox.event.\${routedByValue}` }),
  'route.tombstone.on.empty.payload': field.boolean('Whether a null or blank payload becomes a tombstone.', { default: false }),
};

type Settings = ConfigOf<typeof settings>;

interface Placement {
  readonly column: string;
  readonly place: string;
  readonly name: string;
}

/** A row of the outbox table. */
interface Row {
  readonly values: Struct;
  readonly schema: Schema | undefined;
}

export const outboxEventRouter = defineTransform({
  name: 'EventRouter',
  aliases: ['io.debezium.transforms.outbox.EventRouter'],
  config: settings,
  explicitSettings: {
    'snapshot.mode':
      'Use no_data if the application deletes its outbox rows. With initial, the rows that are already in the table are ' +
      'sent too, but a row that is inserted and deleted before the snapshot is complete may have no event',
  },
  create(config, { log }) {
    const router = new EventRouter(config);
    return (record) => {
      const change = record.value;
      if (change === null) return null;
      if (!isChangeEvent(change)) return record;
      const op = operationOf(change);
      if (op === 'c' || op === 'r') return router.route(record, change);
      if (op !== 'u') return null;
      const problem = `the outbox row ${shown(record.key)} of ${record.topic} was updated, but only an INSERT creates an event`;
      if (config['table.op.invalid.behavior'] === 'fatal') throw new Error(problem);
      log.warn(problem);
      return null;
    };
  },
});

class EventRouter {
  readonly #config: Settings;
  readonly #rename: (route: string) => string | undefined;
  readonly #headers: readonly Placement[];
  readonly #envelope: readonly Placement[];
  readonly #partition: Placement | undefined;
  /** For each schema of the table, the envelope's schemas by topic and version. */
  readonly #envelopeSchemas = perSchema(() => new BoundedCache<string, Schema>());

  constructor(config: Settings) {
    this.#config = config;
    this.#rename = topicRenamer(config['route.topic.regex'], config['route.topic.replacement']);
    const placements = config['table.fields.additional.placement'].map((item): Placement => {
      const [column = '', place = '', name = column] = item.split(':');
      return { column, place, name };
    });
    const placedIn = (wanted: string) => placements.filter(({ place }) => place === wanted);
    this.#headers = [{ column: config['table.field.event.id'], place: 'header', name: 'id' }, ...placedIn('header')];
    this.#envelope = placedIn('envelope');
    this.#partition = placedIn('partition').at(-1);
    if (this.#envelope.some(({ name }) => name === 'payload'))
      throw new Error('the envelope already has a field named payload; choose another name in table.fields.additional.placement');
  }

  route(record: TransformRecord, change: Struct): TransformRecord {
    const row = { values: requireStruct(change['after']), schema: fieldOf(record.valueSchema, 'after') };
    const topic = this.#topicOf(row);
    const key = columnOf(row, this.#config['table.field.event.key']);
    const value = this.#valueOf(row, topic);
    const headers = this.#headers.map(({ column, name }) => headerOf(name, columnOf(row, column).value));
    return {
      ...record,
      topic,
      partition: integerOf(row, this.#partition?.column),
      key: key.value,
      keySchema: key.schema,
      value: value.value,
      valueSchema: value.schema,
      timestamp: this.#timestampOf(row) ?? (typeof change['ts_ms'] === 'number' ? change['ts_ms'] : undefined),
      headers: [...(record.headers ?? []), ...headers],
    };
  }

  #topicOf(row: Row): string {
    const column = this.#config['route.by.field'];
    const { value } = columnOf(row, column);
    if (typeof value !== 'string')
      throw new Error(`the column ${column} selects the topic, but it is ${shown(value)} and not text`);
    const topic = this.#rename(value);
    if (topic === undefined)
      throw new Error(`the value ${shown(value)} of the column ${column} does not match route.topic.regex`);
    return topic;
  }

  #valueOf(row: Row, topic: string): Data {
    const column = this.#config['table.field.event.payload'];
    let payload = columnOf(row, column);
    const { value } = payload;
    const isEmpty = value === null || (typeof value === 'string' ? value.trim() === '' : Object(value).byteLength === 0);
    if (isEmpty && this.#config['route.tombstone.on.empty.payload']) return { value: null };
    if (!isEmpty && typeof value === 'string' && this.#config['table.expand.json.payload'])
      payload = { value: expandJson(value, column) };
    if (this.#envelope.length === 0) return payload;

    const members = [
      ['payload', payload] as const,
      ...this.#envelope.map((each) => [each.name, columnOf(row, each.column)] as const),
    ];
    const envelope = Object.fromEntries(members.map(([name, member]) => [name, member.value]));
    // Raw JSON cannot be nested in an object, so the whole envelope becomes raw JSON.
    if (isRawJson(payload.value)) return { value: rawJson(stringifyJson(envelope)) };
    if (row.schema === undefined) return { value: envelope };

    const version = integerOf(row, this.#config['table.field.event.schema.version']);
    const schemas = this.#envelopeSchemas(row.schema);
    const cacheKey = `${version} ${topic}`;
    if (!schemas.has(cacheKey)) {
      const fields = members.map(([name, { schema }]) => ({ type: 'string' as const, ...schema, field: name }));
      schemas.set(cacheKey, { type: 'struct', name: `${topic}.Value`, fields, ...(version !== undefined && { version }) });
    }
    return { value: envelope, schema: schemas.get(cacheKey) };
  }

  #timestampOf(row: Row): number | undefined {
    const column = this.#config['table.field.event.timestamp'];
    if (column === undefined) return undefined;
    const { value, schema } = columnOf(row, column);
    if (value === null) return undefined;
    const milliseconds =
      schema?.name === logical.zonedTimestamp
        ? Date.parse(String(value))
        : Math.floor((Number(value) * (microsPerUnit.get(schema?.name) ?? Number.NaN)) / 1000);
    if (!Number.isNaN(milliseconds)) return milliseconds;
    throw new Error(`the column ${column} must be a finite timestamp or timestamptz, but it is ${shown(value)}`);
  }
}

function columnOf({ values, schema }: Row, column: string): Data {
  if (Object.hasOwn(values, column)) return { value: values[column] ?? null, schema: fieldOf(schema, column) };
  throw new Error(
    `the table has no column ${column}. Name the outbox table's columns in the transform's settings, ` +
      'and keep other tables away from it with a predicate',
  );
}

/** Reads an integer column. Returns undefined if no column is configured, or if its value is null. */
function integerOf(row: Row, column: string | undefined): number | undefined {
  const value = column === undefined ? null : columnOf(row, column).value;
  if (value === null) return undefined;
  if (Number.isSafeInteger(value)) return Number(value);
  throw new Error(`the column ${column} must be an integer, but it is ${shown(value)}`);
}

/** Returns a text column as raw JSON. The text is only validated and not rewritten, so its numbers keep all of their digits. */
function expandJson(text: string, column: string): unknown {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new Error(`the column ${column} is not valid JSON: ${messageOf(error)}`);
  }
  return rawJson(text);
}

function headerOf(key: string, value: unknown): Header {
  return { key, value: value === null || value instanceof Uint8Array ? value : displayText(value) };
}

function shown(value: unknown): string {
  return stringifyJson(value).slice(0, shownLengthMax);
}
