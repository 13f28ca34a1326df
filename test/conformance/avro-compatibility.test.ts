import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { InvalidSchemaError } from '@millrace/protocol/schemas/source';
import { expect, test } from 'vitest';
import { avro } from '../../ts/services/registry/avro/avro.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { similarPair } from '../support/registry/choices.js';
import { brokenRules, canonical } from '../support/registry/formats.js';
import { RandomAvro } from './avro/random-schemas.js';
import { installedJars, quickJava } from './java.js';

removeDirectoriesAfterwards();

function caseOf(seed: number) {
  const [reader, writer] = similarPair(seed, (choose) => JSON.stringify(new RandomAvro(choose).generate().type));
  try {
    const rules = brokenRules(avro, reader, writer);
    return { texts: [reader, writer, canonical(avro, reader)], rules, verdict: rules === '' ? 'COMPATIBLE' : 'INCOMPATIBLE' };
  } catch (error) {
    if (!(error instanceof InvalidSchemaError)) throw error;
    return { texts: [reader, writer, reader], rules: '', verdict: 'INVALID' };
  }
}

async function apacheVerdicts(lines: readonly string[]): Promise<string[]> {
  const input = join(await newDirectory(), 'pairs');
  await writeFile(input, lines.join('\n'));
  const program = ['-cp', join(await installedJars('avro'), '*'), join(import.meta.dirname, 'avro/Verdicts.java')];
  const { stdout } = await promisify(execFile)('java', [...quickJava, ...program, input]);
  return stdout.trim().split('\n');
}

test("on 20,000 random pairs of schemas, the verdicts equal those of Apache Avro's SchemaCompatibility", async () => {
  const cases = Array.from({ length: 20_000 }, (_, seed) => caseOf(seed));
  const expected = await apacheVerdicts(cases.map(({ texts }) => texts.join('\t')));
  const compared = cases.map((each, seed) => ({ seed, ...each, apache: expected[seed] }));
  const decided = compared.filter(({ apache }) => apache !== 'NO_VERDICT');
  expect(decided.length).toBeGreaterThan(19_000);
  expect(decided.filter(({ verdict, apache }) => verdict !== apache).slice(0, 3)).toEqual([]);

  for (const verdict of ['COMPATIBLE', 'INCOMPATIBLE'])
    expect(expected.filter((each) => each === verdict).length, verdict).toBeGreaterThan(5000);
  const mismatches = ['TYPE_MISMATCH', 'NAME_MISMATCH', 'FIXED_SIZE_MISMATCH'];
  for (const rule of [...mismatches, 'MISSING_ENUM_SYMBOLS', 'MISSING_UNION_BRANCH', 'READER_FIELD_MISSING_DEFAULT_VALUE'])
    expect(cases.filter(({ rules }) => rules.includes(rule)).length, rule).toBeGreaterThan(50);
});
