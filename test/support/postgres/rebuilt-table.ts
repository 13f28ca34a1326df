import assert from 'node:assert/strict';

type Row = Record<string, unknown>;

/** A change event in JSON without a schema. */
export interface ChangeEvent {
  readonly topic: string;
  readonly key: string | null;
  readonly value: { readonly op: string; readonly before: Row | null; readonly after: Row | null } | null;
  readonly headers: Readonly<Record<string, string>>;
}

/** Nulls are left out, so that rows from before a column was added compare equal. */
export function canonicalRows(rows: Iterable<Row>): string[] {
  return Array.from(rows, (row) => JSON.stringify(Object.entries(row).filter(([, value]) => value !== null))).sort();
}

/**
 * Rebuilds a table from its change events, independently of the sink. It throws at a history that cannot be right: a second
 * create of a key, a change of a missing row, or a TOAST placeholder without an earlier value.
 */
export class RebuiltTable {
  readonly #rows = new Map<unknown, Row>();
  #lastDeleted: Row | undefined;

  get rows(): string[] {
    return canonicalRows(this.#rows.values());
  }

  apply({ topic, key, value, headers }: ChangeEvent): void {
    if (value === null) return;
    const { op, after } = value;
    const current = this.#rows.get(key);
    assert.equal(current !== undefined, op === 'u' || op === 'd', `unexpected "${op}" for ${key} in ${topic}`);
    if (op === 't') this.#rows.clear();
    else if (after === null) {
      this.#lastDeleted = current;
      this.#rows.delete(key);
    } else this.#rows.set(key ?? Symbol(), completed(after, '__debezium.oldkey' in headers ? this.#lastDeleted : current));
  }
}

function completed(after: Row, previous: Row | undefined): Row {
  const row = { ...after };
  for (const name of Object.keys(row).filter((each) => row[each] === '__debezium_unavailable_value')) {
    assert(previous, `${JSON.stringify(after)} has a placeholder without an earlier value`);
    row[name] = previous[name];
  }
  return row;
}
