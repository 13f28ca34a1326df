import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { offsetFetch } from '../../../../ts/wire/kafka/schema/09-offset-fetch.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { Broker } from '../../../support/groups/broker.mjs';
import { whenLoaded } from '../../../support/groups/consumer.js';
import { sendRequest } from '../../../support/kafka/send-request.js';

removeDirectoriesAfterwards();

const committing = fileURLToPath(new URL('workers/committing.mjs', import.meta.url));

/** The last acknowledged offset, by writer and partition. */
type Acked = Map<string, number>;

/** Runs a broker process and kills it as soon as it has acknowledged `commits` offset commits. */
async function runUntilKilled(data: string, first: number, commits: number, acked: Acked): Promise<void> {
  const child = spawn(process.execPath, [committing, data, String(first)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let lines: string[] = [];
  let rest = '';
  child.stdout.setEncoding('latin1').on('data', (text) => {
    const [...whole] = (rest + text).split('\n');
    rest = whole.pop() ?? '';
    lines = lines.concat(whole);
    if (lines.length >= commits) child.kill('SIGKILL');
  });
  const [code] = await once(child, 'close');
  expect(code).toBe(null);
  for (const line of lines) {
    const [writer, partition, offset] = line.split(' ');
    acked.set(`${writer} ${partition}`, Number(offset));
  }
}

async function fetchOffsets(broker: Broker, groupId: string): Promise<ReadonlyMap<number, number>> {
  const response = await whenLoaded(
    () => sendRequest(broker, offsetFetch, 2, { groupId, topics: null }),
    ({ errorCode }) => errorCode,
  );
  expect(response.errorCode).toBe(0);
  const partitions = response.topics.flatMap((topic) => topic.partitions);
  return new Map(partitions.map(({ partitionIndex, committedOffset }) => [partitionIndex, committedOffset]));
}

test('a broker killed during offset commits and log rewrites keeps every acknowledged offset and has none that was not sent', async () => {
  const data = join(await newDirectory(), 'data');
  const acked: Acked = new Map();
  for (const [round, commits] of [500, 1500, 700, 1100].entries()) {
    const first = round * 1_000_000;
    await runUntilKilled(data, first, commits, acked);
    const broker = await Broker.start(data, { options: { journal: '2MiB' } });
    for (let writer = 0; writer < 8; writer++) {
      const offsets = await fetchOffsets(broker, `writer-${writer}`);
      for (let partition = 0; partition < 4; partition++) {
        const key = `${writer} ${partition}`;
        const last = acked.get(key) ?? -1;
        const known = offsets.get(partition) ?? -1;
        // The next commit was in flight and may have been stored. If this run acknowledged nothing for the key, that is its
        // first offset.
        expect([last, last < first ? first : last + 1], key).toContain(known);
        acked.set(key, known);
      }
    }
    const quiet = await Promise.all(Array.from({ length: 50 }, (_, index) => fetchOffsets(broker, `quiet-${index}`)));
    expect(quiet.map((offsets) => offsets.get(0))).toEqual(Array.from({ length: 50 }, () => 7));
    expect(broker.problems).toEqual([]);
    await broker.close();
  }
}, 60_000);
