// Generates the statements of an application that writes to a table and migrates it.

import { SeededRandom } from '../control-plane/scheduler.js';

/** A column type, and values that need all its precision. */
type Stage = readonly [type: string, ...values: string[]];

/** Each list has a type and then the types that it is widened to. */
const families: readonly (readonly Stage[])[] = [
  [
    ['numeric(10,2)', '19.99', '-0.01'],
    ['numeric(12,4)', '0.1234', '12345678.0001'],
    ['numeric(20,8)', '0.00000001'],
  ],
  [
    ['date', '2024-02-29'],
    ['timestamp(0)', '2024-02-29 12:00:01'],
    ['timestamp(3)', '2024-02-29 12:00:00.123'],
    ['timestamp(6)', '2024-02-29 12:00:00.123456'],
  ],
  [
    ['smallint', '1', '-32768'],
    ['integer', '2147483647'],
    ['bigint', '9223372036854775807'],
  ],
  [
    ['varchar(3)', 'abc', ''],
    ['varchar(9)', 'abc  ', 'abcdefghi'],
    ['text', 'longer than nine'],
  ],
  [
    ['time(0)', '12:00:01'],
    ['time(6)', '12:00:00.000001'],
  ],
  [
    ['numeric(4,1)[]', '{1.5,2}', '{}'],
    ['numeric(6,3)[]', '{1.125}'],
  ],
  [
    ['varbit(4)', '0010', ''],
    ['varbit(12)', '000000000001'],
  ],
  [
    ['interval(0)', '1 year 2 months', '36 hours'],
    ['interval(6)', '-0.000001 seconds'],
  ],
];

interface Column {
  name: string;
  /** The current type, followed by the wider ones. */
  stages: readonly Stage[];
  isRequired: boolean;
}

export interface Migration {
  readonly sql: string;
  /** For a migration after which the copy cannot take the events from before it: the statement that makes it take them again. */
  readonly undo?: string;
  /** Makes later writes follow the migration. */
  apply(): void;
}

const writesPerLoad = 20;
const idCount = 400;
const alter = 'ALTER TABLE items';
const typeOf = ({ stages }: Column) => stages[0]?.[0];

export class RandomTable {
  readonly definition: string;
  readonly #random: SeededRandom;
  readonly #columns: Column[];
  #nameCount = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#columns = families.map((stages, index) => ({ name: this.#newName(), stages, isRequired: index % 3 === 0 }));
    const columns = this.#columns.map((column) => `${column.name} ${typeOf(column)} ${column.isRequired ? 'NOT NULL' : ''}`);
    this.definition = `CREATE TABLE items (id integer PRIMARY KEY, ${columns.join(', ')})`;
  }

  /** Inserts, updates and deletes, each in its own transaction. Most rows are written once, so a wrong value stays. */
  writes(): string {
    const write = (id: number) => (this.#random.below(8) === 0 ? `DELETE FROM items WHERE id = ${id}` : this.upsert(id));
    return Array.from({ length: writesPerLoad }, () => `BEGIN; ${write(this.#random.below(idCount))}; COMMIT`).join(';');
  }

  upsert(id: number): string {
    const names = this.#columns.map(({ name }) => name).join(', ');
    const values = this.#columns.map((column) =>
      column.isRequired || this.#random.below(4) > 0 ? this.#valueOf(column) : 'NULL',
    );
    return `INSERT INTO items (id, ${names}) VALUES (${id}, ${values}) ON CONFLICT (id) DO UPDATE SET (${names}) = ROW(${values})`;
  }

  /** Yields every kind of migration with each database first, in random order. Apply each before asking for the next. */
  *migrations(): Generator<readonly [Migration, first: 'source' | 'copy']> {
    const kinds = [
      this.#add,
      this.#addRequired,
      this.#drop,
      this.#rename,
      this.#widen,
      this.#widen,
      this.#require,
      this.#allowNull,
    ];
    const remaining = kinds.flatMap((kind) => [[kind, 'source'] as const, [kind, 'copy'] as const]);
    while (remaining.length > 0) {
      for (const [kind, first] of remaining.splice(this.#random.below(remaining.length), 1)) {
        const migration = kind.call(this);
        if (migration !== undefined) yield [migration, first];
      }
    }
  }

  #add(): Migration {
    const column = { name: this.#newName(), stages: this.#random.pick(families), isRequired: false };
    const sql = `${alter} ADD ${column.name} ${typeOf(column)} DEFAULT ${this.#random.pick(['NULL', this.#valueOf(column)])}`;
    return { sql, apply: () => this.#columns.push(column) };
  }

  #addRequired(): Migration {
    const column = { name: this.#newName(), stages: this.#random.pick(families), isRequired: true };
    const { name } = column;
    return {
      sql: `${alter} ADD ${name} ${typeOf(column)} NOT NULL DEFAULT ${this.#valueOf(column)}; ${alter} ALTER ${name} DROP DEFAULT`,
      undo: `${alter} DROP ${name}`,
      apply: () => this.#columns.push(column),
    };
  }

  /** A required column is dropped in two migrations, of which the first allows null. */
  #drop(): Migration | undefined {
    const column = this.#pick(({ isRequired }) => !isRequired);
    return (
      column && {
        sql: `${alter} DROP ${column.name}`,
        undo: `${alter} ADD ${column.name} ${typeOf(column)}`,
        apply: () => this.#columns.splice(this.#columns.indexOf(column), 1),
      }
    );
  }

  #rename(): Migration {
    const [column, name] = [this.#random.pick(this.#columns), this.#newName()];
    return {
      sql: `${alter} RENAME ${column.name} TO ${name}`,
      undo: `${alter} RENAME ${name} TO ${column.name}`,
      apply: () => Object.assign(column, { name }),
    };
  }

  #widen(): Migration | undefined {
    const column = this.#pick(({ stages }) => stages.length > 1);
    if (column === undefined) return undefined;
    const stages = column.stages.slice(1 + this.#random.below(column.stages.length - 1));
    return { sql: `${alter} ALTER ${column.name} TYPE ${stages[0]?.[0]}`, apply: () => Object.assign(column, { stages }) };
  }

  #require(): Migration | undefined {
    const column = this.#pick(({ isRequired }) => !isRequired);
    if (column === undefined) return undefined;
    const { name } = column;
    return {
      sql: `LOCK items; UPDATE items SET ${name} = ${this.#valueOf(column)} WHERE ${name} IS NULL; ${alter} ALTER ${name} SET NOT NULL`,
      undo: `${alter} ALTER ${name} DROP NOT NULL`,
      apply: () => Object.assign(column, { isRequired: true }),
    };
  }

  #allowNull(): Migration | undefined {
    const column = this.#pick(({ isRequired }) => isRequired);
    return (
      column && { sql: `${alter} ALTER ${column.name} DROP NOT NULL`, apply: () => Object.assign(column, { isRequired: false }) }
    );
  }

  #pick(isSuitable: (column: Column) => boolean): Column | undefined {
    return this.#random.pick(this.#columns.filter(isSuitable));
  }

  #valueOf({ stages }: Column): string {
    return `'${this.#random.pick(stages[0]?.slice(1) ?? [])}'`;
  }

  #newName(): string {
    return `c${++this.#nameCount}`;
  }
}
