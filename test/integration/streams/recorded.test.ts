import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { type Case, comparable, type Output, randomCase, runCase, topologies } from '../../support/streams-cases.js';
import { differences } from '../../support/streams-differences.js';

// test/conformance/differential-streams.test.ts writes the recording, when run with `-u`.
const recording = readFileSync(new URL('../../fixtures/streams/kafka-streams.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Case & { output: Output });

test.each(topologies)('%s gives the output recorded from Kafka Streams', async (topology) => {
  const cases = recording.filter((each) => each.topology === topology);
  expect(cases).toHaveLength(2);
  for (const each of cases) expect(comparable(each, await runCase(each), 'ours')).toEqual(comparable(each, each.output, 'kafka'));
});

test.each(differences)('unlike in Kafka Streams, $name', async (difference) => {
  expect(await runCase(difference.test)).toEqual(difference.ours);
});

// Timers and a processor's variables do not survive a restart.
test.each(topologies.filter((topology) => topology !== 'timer'))(
  '%s gives the same output when its tasks restart',
  async (topology) => {
    const each = randomCase(topology, 3, 100);
    expect(await runCase(each, 3)).toEqual(await runCase(each));
  },
);
