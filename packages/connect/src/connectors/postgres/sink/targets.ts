// Finds the table, or "target", to which the PostgreSQL sink writes each topic, and caches its definition. With `auto.create` and
// `auto.evolve`, it also creates missing tables and columns. task.ts calls `prepare` for each record.
//
// A "captured" record comes from change data capture, so its target is a copy of a source table. A column is added to a copy only
// if the copy's existing rows stay equal to the source's.

import type { ConnectorContext } from '../../../api/connector.js';
import type { SinkRecord } from '../../../api/records.js';
import { BoundedCache, fieldOf, isStruct } from '../../../data/values.js';
import { Catalog } from '../catalog.js';
import { type Database, quoteName } from '../database.js';
import { nullColumnsParameter } from '../types/names.js';
import { BadRecordError } from './bad-record.js';
import { type SinkConfig, tableNameOf } from './config.js';
import { isCaptured, mismatchError, type SinkEvent } from './event.js';
import { Target } from './target.js';
import { sqlTypeOf } from './values.js';

const nameSizeMax = 63;

/** Runs a DDL statement under an advisory lock. Even with IF NOT EXISTS, two tasks that create a table at once would conflict. */
export async function define(database: Database, statement: string): Promise<void> {
  await database.execute(`SELECT pg_advisory_xact_lock(hashtext('millrace connect')); ${statement}`);
}

/**
 * Whether PostgreSQL takes a name unchanged. It truncates a longer one, so that two names could mean the same table or column.
 */
const isValidName = (name: string) => name !== '' && !name.includes('\0') && Buffer.byteLength(name) <= nameSizeMax;

/** Finds the table of each record, and creates tables and columns if the settings allow it. */
export class Targets {
  readonly #database: Database;
  readonly #catalog: Catalog;
  readonly #context: ConnectorContext<SinkConfig>;
  readonly #byTopic = new BoundedCache<string, { readonly target: Target; readonly version: string | null }>();

  constructor(database: Database, context: ConnectorContext<SinkConfig>) {
    this.#database = database;
    this.#catalog = new Catalog(database);
    this.#context = context;
  }

  /** Returns a table with all the event's columns, or undefined if the event only removes rows from a table yet to be created. */
  async prepare(event: SinkEvent): Promise<Target | undefined> {
    const { topic } = event.record;
    const cached = this.#byTopic.get(topic)?.target;
    if (cached !== undefined && missingColumns(event, cached).length === 0) return cached;
    const target = (await this.#load(topic)) ?? (await this.#create(event));
    return target && this.#addColumns(event, target);
  }

  /** Drops the cached tables of these records whose columns have changed, because a cast to an old type could lose data. */
  async forgetAltered(records: readonly SinkRecord[]): Promise<void> {
    for (const topic of new Set(records.map((record) => record.topic))) {
      const cached = this.#byTopic.get(topic);
      if (cached !== undefined && cached.version !== (await this.#versionOf(topic))) this.#byTopic.delete(topic);
    }
  }

  /**
   * Returns a text that changes with every ALTER TABLE: the IDs of the transactions that last changed the table and each column.
   */
  async #versionOf(topic: string): Promise<string | null> {
    const sql = `
      SELECT string_agg(c.xmin || '/' || a.xmin, ',' ORDER BY attnum) AS version
      FROM pg_class c JOIN pg_attribute a ON attrelid = c.oid WHERE c.oid = to_regclass($1)`;
    return (await this.#database.row<{ version: string | null }>(sql, [this.#nameOf(topic)])).version;
  }

  #nameOf(topic: string): string {
    const parts = tableNameOf(this.#context.config, topic);
    if (parts.every(isValidName)) return parts.map(quoteName).join('.');
    throw new Error(`the table name ${parts.join('.')} does not have 1 to ${nameSizeMax} bytes. Change table.name.format`);
  }

  async #load(topic: string): Promise<Target | undefined> {
    const version = await this.#versionOf(topic);
    const table = await this.#catalog.tableNamed(this.#nameOf(topic));
    if (table === undefined) return undefined;
    const target = new Target(table, this.#context.config);
    this.#byTopic.set(topic, { target, version });
    return target;
  }

  async #create(event: SinkEvent): Promise<Target | undefined> {
    const { config } = this.#context;
    const { topic, key } = event.record;
    if (!config['auto.create']) throw new Error(`the table ${this.#nameOf(topic)} does not exist. Create it, or set auto.create`);
    if (event.kind !== 'write') return undefined;
    const keyNames = config['primary.key.fields'].length === 0 && isStruct(key) ? Object.keys(key) : config['primary.key.fields'];
    const parts = [...new Set([...missingColumns(event), ...keyNames])].map((name) => definitionOf(event, name));
    if (keyNames.length > 0) parts.push(`PRIMARY KEY (${keyNames.map(quoteName).join(', ')})`);
    return this.#define(topic, `CREATE TABLE IF NOT EXISTS ${this.#nameOf(topic)} (${parts.join(', ')})`);
  }

  async #addColumns(event: SinkEvent, target: Target): Promise<Target | undefined> {
    const missing = missingColumns(event, target);
    if (missing.length === 0) return target;
    const problem = `${target.name} has no column ${missing.join(', ')}`;
    if (!this.#context.config['auto.evolve']) throw mismatchError(event, `${problem}. Add it, rename it, or set auto.evolve`);
    const additions = missing.map((name) => `ADD COLUMN IF NOT EXISTS ${definitionOf(event, name)}`);
    const risk = isCaptured(event) ? whyRowsWouldDiffer(event, target, missing) : undefined;
    if (risk !== undefined) throw new Error(`${problem}, and ${risk}`);
    return this.#define(event.record.topic, `ALTER TABLE ${target.sqlName} ${additions.join(', ')}`);
  }

  async #define(topic: string, statement: string): Promise<Target | undefined> {
    await define(this.#database, statement);
    this.#context.log.info(`ran ${statement}`);
    return this.#load(topic);
  }
}

/** New columns are null in the copy's existing rows. If the source may have values there, this returns why and what to do. */
function whyRowsWouldDiffer(
  { after = {}, rowSchema }: SinkEvent,
  target: Target,
  missing: readonly string[],
): string | undefined {
  // A renamed column looks like one that was dropped and one that was added.
  const unused = [...target.columns.values()].filter(({ name, hasDefault }) => !hasDefault && !(name in after));
  if (unused.length > 0) {
    const advice = 'If a column was renamed, rename it here too. Otherwise add the new one by hand';
    return `the events have no ${unused.map(({ name }) => name).join(', ')}. ${advice}`;
  }
  const nullColumns: readonly string[] = JSON.parse(rowSchema?.parameters?.[nullColumnsParameter] ?? '[]');
  const filled = missing.filter((name) => !nullColumns.includes(name));
  if (filled.length === 0) return undefined;
  const advice =
    'Add the missing columns by hand, with the DEFAULT that the source used, or update those rows in the source afterwards';
  return `the source's existing rows may have values for ${filled.join(', ')} that no event carries. ${advice}`;
}

/**
 * Returns the event's fields that the table lacks. A null in a plain record without a schema needs no column. Other nulls do,
 * because a column that is added later may have a default, which would replace them.
 */
function missingColumns(event: SinkEvent, target?: Target): string[] {
  const { after = {}, rowSchema } = event;
  const needsNulls = rowSchema !== undefined || isCaptured(event);
  return Object.keys(after).filter((name) => !target?.columns.has(name) && (needsNulls || after[name] !== null));
}

function definitionOf(event: SinkEvent, name: string): string {
  const { record, after = {}, rowSchema } = event;
  if (!isValidName(name)) throw new BadRecordError(`${JSON.stringify(name)} is not a column name of 1 to ${nameSizeMax} bytes`);
  // Without a schema, a decimal looks like a string and a timestamp like an integer.
  if (isCaptured(event) && rowSchema === undefined) {
    const advice = 'Create the column by hand, or use value.converter.schemas.enable=true on the source and the sink';
    throw new Error(`the change events in ${record.topic} have no schema, so the type of ${name} is unknown. ${advice}`);
  }
  const { key, keySchema } = record;
  const keyType = isStruct(key) ? sqlTypeOf(fieldOf(keySchema, name), key[name]) : sqlTypeOf(keySchema, key);
  return `${quoteName(name)} ${Object.hasOwn(after, name) ? sqlTypeOf(fieldOf(rowSchema, name), after[name]) : keyType}`;
}
