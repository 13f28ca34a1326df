import { createSamples, insertSamples, largeText } from '../../support/postgres/column-samples.js';

// The database contents and changes that both connectors capture in debezium.test.ts.

export const beforeSnapshot = `
  ${createSamples}; ${insertSamples(1)};
  CREATE TABLE orders (region text, id integer, amount integer NOT NULL, note text, PRIMARY KEY (id, region));
  INSERT INTO orders VALUES ('eu', 1, 10, 'first'), ('us', 2, 20, NULL);
  CREATE TABLE required (
    id integer PRIMARY KEY, a text NOT NULL, b boolean NOT NULL, c numeric(5,2) NOT NULL, d timestamptz NOT NULL,
    e date NOT NULL, f bytea NOT NULL, g integer[] NOT NULL, h uuid NOT NULL, i jsonb NOT NULL, j numeric NOT NULL,
    k timestamp NOT NULL, l real NOT NULL, m mood NOT NULL);
  CREATE TABLE documents (
    id integer PRIMARY KEY, version integer, body text, data bytea, tree jsonb, words text[], numbers integer[],
    longs bigint[], ids uuid[], pairs hstore);
  CREATE TABLE audited (id integer PRIMARY KEY, version integer, body text);
  ALTER TABLE audited REPLICA IDENTITY FULL;
  CREATE TABLE keyless (a integer, b text);
  ALTER TABLE keyless REPLICA IDENTITY FULL;
  INSERT INTO keyless VALUES (0, 'old');
  CREATE TABLE "Odd name" ("Key col" integer PRIMARY KEY);
  CREATE TABLE lossy (id integer PRIMARY KEY, span interval, amount numeric(5,2), free numeric);
  CREATE TABLE done (id integer PRIMARY KEY)`;

const large = largeText('1');
const many = (expression: string) => `ARRAY(SELECT ${expression} FROM generate_series(1, 2000) n)`;

/** Each is one transaction. */
export const afterSnapshot: readonly string[] = [
  insertSamples(11),
  'UPDATE samples SET a_integer = 7 WHERE id = 1; DELETE FROM samples WHERE id = 2',
  `INSERT INTO orders VALUES ('eu', 3, 30, 'third'); UPDATE orders SET amount = 11 WHERE id = 1`,
  'UPDATE orders SET id = 4 WHERE id = 3',
  'DELETE FROM orders WHERE id = 2',
  'ALTER TABLE orders ADD COLUMN added bigint; UPDATE orders SET added = 1 WHERE id = 1',
  'TRUNCATE orders',
  `INSERT INTO required VALUES (1, 'a', true, 1, now(), now(), 'f', '{1}', gen_random_uuid(), '1', 1, now(), 1, 'happy')`,
  'DELETE FROM required',
  `INSERT INTO documents VALUES (1, 1, ${large}, ${large}::bytea, to_jsonb(${large}), ARRAY[${large}], ${many('hashint4(n)')},
     ${many('hashint4(n)')}, ${many('md5(n::text)::uuid')}, hstore('a', ${large}))`,
  'UPDATE documents SET version = 2',
  'UPDATE documents SET id = 2',
  `INSERT INTO audited VALUES (1, 1, ${large}); UPDATE audited SET version = 2; UPDATE audited SET id = 2; DELETE FROM audited`,
  `INSERT INTO keyless VALUES (1, 'a'); UPDATE keyless SET b = 'b' WHERE a = 1; DELETE FROM keyless WHERE a = 1`,
  'INSERT INTO "Odd name" VALUES (1)',
  `INSERT INTO lossy VALUES (1, '1 year 2 months -3 days 04:05:06', 'NaN', 'Infinity')`,
  'INSERT INTO done VALUES (1)',
];
