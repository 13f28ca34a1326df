// The workload program for Millrace's SDK, which runs with its default settings. See workload.ts.

import * as sdk from '@millrace/client';
import { sleep } from '../../harness/scenario.js';
import { monotonicMs } from './events.js';
import type { Workload } from './workload.js';

const unackedMax = 10_000;
const tickMs = 5;
const printIntervalMs = 50;

const { name, addresses, partitions, rate, secondsMax, sizes, consumes, login } = JSON.parse(process.argv[2] ?? '') as Workload;
let output = '';
let isProducing = true;

function print(line: string): void {
  output += `${line.replaceAll('\n', ' ')}\n`;
}

async function produce(): Promise<void> {
  const producer = client.producer();
  const startMs = monotonicMs();
  let [sequence, settled] = [0, 0];
  const send = async ({ topic, partition }: Workload['partitions'][number], value: string, size: number) => {
    const sentMs = monotonicMs();
    try {
      const { offset } = await producer.send({ topic, partition, value: value.padEnd(size) });
      print(`ack ${name} ${topic}-${partition} ${offset} ${value} ${sentMs} ${monotonicMs()}`);
    } catch (error) {
      print(`fail ${name} ${value} to ${topic}-${partition}: ${error}`);
    }
    settled += 1;
  };
  while (isProducing) {
    const due = Math.min(((monotonicMs() - startMs) * rate) / 1000, settled + unackedMax);
    for (; sequence < due; sequence += 1) {
      const target = partitions[sequence % partitions.length];
      if (target !== undefined) void send(target, `${name}:${sequence}`, sizes[sequence % sizes.length] ?? 0);
    }
    await sleep(tickMs);
  }
  while (settled < sequence) await sleep(tickMs);
  print(`flushed ${name}`);
}

async function consume(): Promise<void> {
  const consumer = client.consumer({
    topics: [...new Set(partitions.map(({ topic }) => topic))],
    from: 'beginning',
    valueDeserializer: sdk.text.deserialize,
    onEvent: (event) => {
      // The consumer subscribes to a failed partition again by itself.
      if (event.type === 'partition-failed') console.error(`${event.topic}-${event.partition} failed: ${event.error}`);
      else print(`error ${name} ${JSON.stringify(event)}`);
    },
  });
  for await (const { topic, partition, records } of consumer.batches()) {
    for (const { offset, value } of records) print(`read ${name} ${topic}-${partition} ${offset} ${value?.trimEnd()}`);
  }
}

setTimeout(() => process.exit(1), secondsMax * 1000);
setInterval(() => {
  if (output !== '') process.stdout.write(output);
  output = '';
}, printIntervalMs);
process.stdin.on('end', () => process.exit(0));
process.stdin.on('data', () => {
  isProducing = false;
});
const client = await sdk.connect(addresses.join(','), { clientId: name, ...login });
if (consumes) consume().catch((error) => print(`error ${name} ${error}`));
await produce();
