// A table with many column types, and ordinary and extreme values for each.

/** A column type, and values in PostgreSQL's input syntax. */
const samples: readonly (readonly [type: string, ...values: string[]])[] = [
  ['boolean', 't', 'f'],
  ['smallint', '1', '-32768'],
  ['integer', '0', '2147483647'],
  ['bigint', '5', '9223372036854775807', '-9007199254740993'],
  ['oid', '4294967295'],
  ['real', '1.5', '-1e-20', 'NaN', 'Infinity'],
  ['double precision', '0.1', '1.7976931348623157e308', '-Infinity', '3'],
  ['numeric(12,2)', '12.34', '-1.28', '0', '1.28'],
  ['numeric(40,0)', '1234567890123456789012345678901234567890', '-129'],
  ['numeric', '3.14159', '-0.00100', '100', '0'],
  ['money', '1234.56', '-0.07'],
  ['text', 'plain', 'quote " backslash \\ line\nbreak\ttab \u0001 größe 五 😀', '', '\\N'],
  ['varchar(10)', 'short'],
  ['char(5)', 'ab'],
  ['citext', 'MiXed'],
  ['bytea', '\\x00ff10', '\\x'],
  ['bit(1)', '1', '0'],
  ['bit(10)', '1000000011', '0000000001', '0000000000'],
  ['varbit(20)', '101', '1000000000'],
  ['date', '2024-02-29', '1969-12-31', '0044-03-15 BC', 'infinity', '-infinity'],
  ['time', '12:34:56.789012', '00:00:00', '24:00:00'],
  ['time(3)', '12:34:56.789'],
  ['timetz', '12:34:56.789+00', '23:30:00+00'],
  [
    'timestamp',
    '2024-02-29 12:34:56.789012',
    '1969-12-31 23:59:59.999999',
    '9999-12-31 23:59:59.999999',
    'infinity',
    '-infinity',
  ],
  ['timestamp(3)', '2024-02-29 12:34:56.789', '1900-01-01 00:00:00.5', 'infinity'],
  [
    'timestamptz',
    '2024-02-29 12:34:56.789012+02',
    '2000-01-01 00:00:00+00',
    '2000-01-01 00:00:00.12+00',
    'infinity',
    '-infinity',
  ],
  ['timestamptz(3)', '2024-02-29 12:34:56.7+02'],
  ['timestamptz(0)', '2024-02-29 12:34:56+02'],
  ['interval', '3 days 04:05:06.789', '-00:00:00.5', '0'],
  ['uuid', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'],
  ['json', '{"a":  [1, "x"]}', '"text"'],
  ['jsonb', '{"b": 1, "a": null}', 'null'],
  ['xml', '<a>b</a>'],
  ['inet', '192.168.0.1/24', '::1'],
  ['cidr', '10.0.0.0/8'],
  ['macaddr', '08:00:2b:01:02:03'],
  ['int4range', '[1,5)', 'empty'],
  ['daterange', '[2024-01-01,2024-02-01)'],
  ['tsrange', '[2024-01-01 10:00,)'],
  ['point', '(1.5,-2)'],
  ['mood', 'happy'],
  ['positive', '7'],
  ['price', '9.99'],
  ['hstore', 'a=>1, "b \\" c"=>NULL', ''],
  ['ltree', 'a.b.c'],
  ['integer[]', '{1,NULL,3}', '{}'],
  ['bigint[]', '{9223372036854775807}'],
  ['boolean[]', '{t,f}'],
  ['double precision[]', '{1.5,-2}'],
  ['text[]', '{a,"b,c","d\\"e\\\\",NULL,"NULL",""}'],
  ['numeric(6,2)[]', '{1.5,-2.25}'],
  ['uuid[]', '{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}'],
  ['date[]', '{2024-02-29}'],
  ['timestamp[]', '{"2024-02-29 12:34:56.789"}'],
  ['timestamptz[]', '{"2024-02-29 12:34:56.789+00"}'],
  ['jsonb[]', '{"{\\"a\\": 1}"}'],
  ['mood[]', '{sad,happy}'],
];

const nameOf = (type: string) => `a_${type.replace('[]', '_array').replace(/\W+/g, '_')}`;

/** One more than the longest list of values, so that the last row has only nulls. */
const sampleRowsCount = Math.max(...samples.map((sample) => sample.length));

export const createSamples = `
  CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree;
  CREATE TYPE mood AS ENUM ('sad', 'happy');
  CREATE DOMAIN positive AS integer CHECK (VALUE > 0);
  CREATE DOMAIN price AS numeric(8,2);
  CREATE TABLE samples (id integer PRIMARY KEY, ${samples.map(([type]) => `${nameOf(type)} ${type}`).join(', ')})`;

export function insertSamples(firstId: number): string {
  const rows = Array.from({ length: sampleRowsCount }, (_, row) => {
    const values = samples.map(([, ...texts]) => (texts[row] === undefined ? 'NULL' : `'${texts[row]}'`));
    return `(${firstId + row}, ${values.join(', ')})`;
  });
  return `INSERT INTO samples VALUES ${rows.join(', ')}`;
}

/** An expression for 6,400 characters that do not compress, so that PostgreSQL stores them out of line (TOAST). */
export function largeText(seed: string): string {
  return `(SELECT string_agg(md5(n || '-' || ${seed}), '') FROM generate_series(1, 200) n)`;
}
