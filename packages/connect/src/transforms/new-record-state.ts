// Debezium's ExtractNewRecordState: replaces a change event with the row that it describes.
//
// Debezium's version discards truncate events and all tombstones, so removed rows can stay alive in a copy. Here a truncate
// becomes a row of nulls with `__op` = t. A tombstone is discarded only right after its delete event, because compaction can
// remove that event.

import { type ConfigOf, field } from '../api/config.js';
import type { Logger } from '../api/connector.js';
import type { Header, Schema, SchemaField } from '../api/records.js';
import { defineTransform, type TransformRecord } from '../api/transform.js';
import { truncateHeader } from '../connectors/postgres/types/names.js';
import { displayText, stringifyJson } from '../data/json.js';
import { BoundedCache, fieldOf, isStruct, perSchema, requireStruct, type Struct } from '../data/values.js';
import { withAddedFields } from './data-transform.js';

const envelopeFields = ['op', 'ts_ms', 'ts_us', 'ts_ns'];
const operations = ['c', 'r', 'u', 'd', 't'] as const;
const deletedField: SchemaField = { field: '__deleted', type: 'string', optional: true };

/** A field of the envelope that is copied to the row or to a header. */
interface Addition {
  readonly name: string;
  readonly path: readonly string[];
}

/** Parses `op`, `table`, `source.ts_ms` or `op:new_name`. */
function parseAddition(item: string, prefix: string): Addition {
  const [source = '', name = source.replace('.', '_')] = item.split(':');
  const path = source.includes('.') || envelopeFields.includes(source) ? source.split('.') : ['source', source];
  return { name: prefix + name, path };
}

function valueAt(envelope: Struct, { path }: Addition): unknown {
  return path.reduce<unknown>((value, name) => (isStruct(value) ? value[name] : null), envelope) ?? null;
}

function schemaAt(envelope: Schema, { name, path }: Addition): SchemaField {
  return { type: 'string', ...path.reduce<Schema | undefined>(fieldOf, envelope), field: name, optional: true };
}

export function isChangeEvent(value: unknown): value is Struct {
  return isStruct(value) && 'op' in value && isStruct(value['source']);
}

/** Returns the operation of a change event. Throws if it does not change a table, like Debezium's logical decoding messages. */
export function operationOf({ op }: Struct): (typeof operations)[number] {
  const known = operations.find((each) => each === op);
  if (known !== undefined) return known;
  throw new Error(`the change event has the unknown op ${stringifyJson(op).slice(0, 20)}; keep its topic away with a predicate`);
}

/** Whether a value is a row that the mode `rewrite` has made of a delete or truncate event. */
export const isDeletedRow = (value: unknown): boolean => isStruct(value) && value[deletedField.field] === 'true';

const settings = {
  'delete.tombstone.handling.mode': field.choice(
    'What a deletion becomes: a tombstone, nothing, or the old row with __deleted. Except with drop, a truncate becomes a row of nulls with __op = t.',
    ['tombstone', 'delete-to-tombstone', 'drop', 'rewrite', 'rewrite-with-tombstone'],
    { default: 'tombstone' },
  ),
  'add.fields': field.list('Fields of the event to add to the row, such as op,table,source.ts_ms.', { default: [] }),
  'add.fields.prefix': field.string('The prefix of their names.', { default: '__' }),
  'add.headers': field.list('Fields of the event to add as headers.', { default: [] }),
  'add.headers.prefix': field.string('The prefix of their names.', { default: '__' }),
};

type Settings = ConfigOf<typeof settings>;

export const extractNewRecordState = defineTransform({
  name: 'ExtractNewRecordState',
  aliases: ['io.debezium.transforms.ExtractNewRecordState'],
  config: settings,
  create(config, { log }) {
    const extractor = new RowExtractor(config, log);
    return (record) => extractor.apply(record);
  },
});

/** Adds fields of the event, and `__deleted`, to rows. */
class RowBuilder {
  readonly #additions: readonly Addition[];
  readonly #isRewrite: boolean;

  constructor(additions: readonly Addition[], isRewrite: boolean) {
    this.#additions = additions;
    this.#isRewrite = isRewrite;
  }

  /** Returns the row's schema, given the event's. */
  readonly schemaOf = perSchema((envelope) => {
    const row = fieldOf(envelope, 'after');
    const added = this.#additions.map((addition) => schemaAt(envelope, addition));
    return row && withAddedFields(row, this.#isRewrite ? [...added, deletedField] : added);
  });

  rowOf(columns: unknown, envelope: Struct, isDeleted: boolean): Struct {
    const row = { ...requireStruct(columns) };
    for (const addition of this.#additions) row[addition.name] = valueAt(envelope, addition);
    if (this.#isRewrite) row[deletedField.field] = String(isDeleted);
    return row;
  }
}

const withOptionalFields = perSchema(
  (row): Schema => ({ ...row, fields: (row.fields ?? []).map((each) => ({ ...each, optional: true })) }),
);

/** Returns the schema of an event whose row has only the fields of a key. */
const envelopeOfKey = perSchema((key): Schema => ({ type: 'struct', fields: [{ ...key, field: 'after' }] }));

class RowExtractor {
  readonly #mode: Settings['delete.tombstone.handling.mode'];
  readonly #log: Logger;
  readonly #headers: readonly Addition[];
  readonly #rows: RowBuilder;
  readonly #truncateRows: RowBuilder;
  readonly #tombstoneRows: RowBuilder;
  /** For each partition, the key that its last record deleted, as JSON. It is null if that record was not a delete event. */
  readonly #deletedKeys = new BoundedCache<string, string | null>();
  readonly #warnings = new BoundedCache<string, true>();

  constructor(config: Settings, log: Logger) {
    this.#mode = config['delete.tombstone.handling.mode'];
    this.#log = log;
    this.#headers = config['add.headers'].map((item) => parseAddition(item, config['add.headers.prefix']));
    const fields = config['add.fields'].map((item) => parseAddition(item, config['add.fields.prefix']));
    const op = fields.filter(({ path }) => path[0] === 'op');
    this.#rows = new RowBuilder(fields, this.#isRewrite);
    this.#truncateRows = new RowBuilder(op.length > 0 ? fields : [...fields, parseAddition('op', '__')], this.#isRewrite);
    this.#tombstoneRows = new RowBuilder(op, this.#isRewrite);
  }

  get #isRewrite(): boolean {
    return this.#mode.startsWith('rewrite');
  }

  apply(record: TransformRecord): TransformRecord | null {
    const { key = null, value, origin = record } = record;
    const partition = `${origin.topic} ${origin.partition}`;
    const deletedKey = this.#deletedKeys.get(partition);
    const op = isChangeEvent(value) ? operationOf(value) : undefined;
    this.#deletedKeys.set(partition, op === 'd' ? stringifyJson(key) : null);
    if (value === null) return this.#tombstone(record, deletedKey);
    if (op === undefined) return record;
    const envelope = requireStruct(value);
    if (op === 't') return this.#truncate(record, envelope);
    if (op === 'd') return this.#delete(record, envelope);
    if (op === 'u' && key === null)
      this.#warnOnce(`${record.topic} has no key, so its unwrapped updates do not say which row they replace`);
    return this.#withRow(record, envelope, this.#rows.rowOf(envelope['after'], envelope, false));
  }

  #delete(record: TransformRecord, envelope: Struct): TransformRecord | null {
    if (this.#mode === 'drop') return null;
    if (this.#isRewrite) return this.#withRow(record, envelope, this.#rows.rowOf(envelope['before'] ?? {}, envelope, true));
    if (record.key === null)
      throw new Error('a delete without a key cannot become a tombstone; set delete.tombstone.handling.mode to rewrite or drop');
    return { ...record, headers: this.#headersOf(record, envelope), value: null, valueSchema: undefined };
  }

  #truncate(record: TransformRecord, envelope: Struct): TransformRecord | null {
    if (this.#mode === 'drop') {
      this.#log.warn(`a truncate event of ${record.topic} is left out, because delete.tombstone.handling.mode is drop`);
      return null;
    }
    const schema = record.valueSchema && this.#truncateRows.schemaOf(record.valueSchema);
    const nulls = Object.fromEntries(schema?.fields?.map((member) => [member.field, null]) ?? []);
    return {
      ...record,
      headers: [...this.#headersOf(record, envelope), { key: truncateHeader, value: 'true' }],
      value: this.#truncateRows.rowOf(nulls, envelope, true),
      valueSchema: schema && withOptionalFields(schema),
    };
  }

  /** `deletedKey` is undefined for the first record that this task reads from a partition. */
  #tombstone(record: TransformRecord, deletedKey: string | null | undefined): TransformRecord | null {
    const { key = null, keySchema, topic } = record;
    if (this.#mode === 'rewrite-with-tombstone') return record;
    if (this.#mode === 'drop' || deletedKey === stringifyJson(key)) return null;
    if (!this.#isRewrite) return record;
    if (isStruct(key)) {
      const valueSchema = keySchema && this.#tombstoneRows.schemaOf(envelopeOfKey(keySchema));
      return { ...record, value: this.#tombstoneRows.rowOf(key, { op: 'd' }, true), valueSchema };
    }
    const problem = `a tombstone of ${topic} does not follow its delete event, and its key has no fields from which to make a row`;
    const advice = "set key.converter to the format of the topic's keys";
    if (deletedKey !== undefined) throw new Error(`${problem}; ${advice}`);
    // The previous task may have stopped between the two records.
    this.#log.warn(`${problem}, so it is left out. If the topic is compacted, this loses a deletion; ${advice}`);
    return null;
  }

  #withRow(record: TransformRecord, envelope: Struct, value: Struct): TransformRecord {
    const valueSchema = record.valueSchema && this.#rows.schemaOf(record.valueSchema);
    return { ...record, headers: this.#headersOf(record, envelope), value, valueSchema };
  }

  #headersOf({ headers = [] }: TransformRecord, envelope: Struct): Header[] {
    return [...headers, ...this.#headers.map((each) => ({ key: each.name, value: displayText(valueAt(envelope, each)) }))];
  }

  #warnOnce(message: string): void {
    if (!this.#warnings.has(message)) this.#log.warn(message);
    this.#warnings.set(message, true);
  }
}
