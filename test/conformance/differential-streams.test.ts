import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, test } from 'vitest';
import { type Case, comparable, type Output, randomCase, runCase, topologies } from '../support/streams-cases.js';
import { differences } from '../support/streams-differences.js';
import { installedJars, quickJava } from './java.js';

// Runs the same topologies and random inputs through Kafka Streams' TopologyTestDriver and ours. MILLRACE_SEEDS sets how many
// inputs each topology gets.

const seeds = Array.from({ length: Number(process.env['MILLRACE_SEEDS'] ?? 6) }, (_, index) => 100 + index);
const recorded = topologies.flatMap((topology) => [1, 2].map((seed) => randomCase(topology, seed, 30)));
const random = topologies.flatMap((topology) => seeds.map((seed) => randomCase(topology, seed, 120)));
const expected = new Map<Case, Output>();

beforeAll(async () => {
  const cases = [...recorded, ...random, ...differences.map((difference) => difference.test)];
  const program = fileURLToPath(new URL('streams/Reference.java', import.meta.url));
  const args = [...quickJava, '-cp', join(await installedJars('streams'), '*'), program];
  const input = cases.map((each) => `${JSON.stringify(each)}\n`).join('');
  const lines = execFileSync('java', args, { input, encoding: 'utf8', maxBuffer: 2 ** 28, timeout: 540_000 }).split('\n');
  for (const [index, each] of cases.entries()) expected.set(each, JSON.parse(lines[index] ?? ''));
}, 580_000);

test.each(topologies)('%s gives the same output as Kafka Streams', async (topology) => {
  for (const each of random.filter((candidate) => candidate.topology === topology)) {
    const wanted = comparable(each, expected.get(each) ?? [], 'kafka');
    expect(wanted.length).toBeGreaterThan(0);
    expect(comparable(each, await runCase(each), 'ours'), JSON.stringify(each)).toEqual(wanted);
  }
});

test.each(differences)('Kafka Streams still differs: $name', (difference) => {
  expect(expected.get(difference.test)).toEqual(difference.kafka);
});

test('the recording that npm test replays is what Kafka Streams outputs', async () => {
  const lines = recorded.map((each) => `${JSON.stringify({ ...each, output: expected.get(each) })}\n`);
  await expect(lines.join('')).toMatchFileSnapshot('../fixtures/streams/kafka-streams.jsonl');
});
