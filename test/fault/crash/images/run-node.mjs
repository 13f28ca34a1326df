// Runs a real node for the crash-image campaign (native/src/testing/crash_images/binary.rs).
//
// ```
//   node run-node.mjs record COMMAND DATA TRACE SEED   produces random batches, and leaves the I/O trace with their acks
//   node run-node.mjs recover COMMAND DATA             recovers the directory, and writes one batch to the topic "probe"
// ```
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { numberedBatches, writeThroughNode } from '../../../support/batch-writer.mjs';
import { Random } from '../kill/random.mjs';

const [action = '', main = '', data = '', trace = '', seed = ''] = process.argv.slice(2);

async function record() {
  const random = new Random(Number(seed));
  const batches = numberedBatches(random.between(2000, 40_000), random.between(10, 100)).map((lines) =>
    lines.map((line) => `${line} ${'x'.repeat(random.between(1, 200))}`),
  );
  /** @type {{ position: number, note: Buffer }[]} */
  const acks = [];
  await writeThroughNode(data, batches, {
    main,
    nodeOptions: ['--io-trace', trace, '--shards', String(random.between(1, 2))],
    partitions: random.between(1, 4),
    onAck: (ack) => acks.push({ position: statSync(trace).size, note: ackNote(ack) }),
  });
  // The format is in native/src/io/disk/trace/format.rs. Each ack goes before the first record that was incomplete when it
  // arrived.
  const bytes = readFileSync(trace);
  const parts = [];
  let start = 0;
  let end = 16;
  for (const { position, note } of acks) {
    while (end + 8 <= position && end + 8 + bytes.readUInt32LE(end) <= position) end += 8 + bytes.readUInt32LE(end);
    parts.push(bytes.subarray(start, end), note);
    start = end;
  }
  writeFileSync(trace, Buffer.concat([...parts, bytes.subarray(start)]));
}

/**
 * Encodes a trace record of kind 3, a note, whose own kind is `ACK_NOTE`.
 * @param {import('../../../support/batch-writer.mjs').AckedBatch} ack
 */
function ackNote({ topic, partition, base, last, crc }) {
  const body = Buffer.concat([Buffer.of(3, 1, 0, 0, 0), Buffer.from(`ack ${topic} ${partition} ${base} ${last} ${crc}`)]);
  const frame = Buffer.alloc(8);
  frame.writeUInt32LE(body.length, 0);
  frame.writeUInt32LE(crc32c(body), 4);
  return Buffer.concat([frame, body]);
}

if (action === 'record') await record();
else await writeThroughNode(data, [['probe']], { main, topic: 'probe', nodeOptions: ['--shards', '1'] });
