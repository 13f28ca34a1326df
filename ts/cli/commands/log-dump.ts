// `millrace log dump` prints the record batches in a stopped node's files, as a table or as JSON. It reads a data directory, one
// segment file, or a file of "dropped records", in which a node has kept what it removed from a replica's log.

import { statSync } from 'node:fs';
import { basename } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { ok } from '@millrace/common/result';
import { droppedFolder, parseDroppedName } from '@millrace/protocol/admin/scrub';
import type { ExitReason } from '../../model/exit-codes.js';
import { type InspectedBatch, Inspection } from '../../native/inspection.js';
import { Progress } from '../client/progress.js';
import { defineCommand, failWith, interruptSignal, type Terminal } from '../command.js';
import { type BatchSource, DroppedFileReader } from '../log/dropped-file.js';
import { type DumpedMarker, type DumpedRecord, dumpMarker, dumpRecords } from '../log/dump-records.js';
import { inspectEach, runInspection } from '../log/run-inspection.js';

/** Number of characters to buffer before writing to stdout. */
const textSizeMax = 64 << 10;

export const command = defineCommand({
  summary: 'Print every batch that would survive recovery, without modifying the log',
  example: 'millrace log dump ./data --json',
  positionals: [{ name: 'DIR/FILE', help: 'data directories separated by commas, a segment file, or a file of dropped records' }],
  options: {
    json: {
      kind: 'flag',
      help: 'print one JSON object per batch: topic, partition, base, last, epoch, crc, segment, position, file, marker',
    },
    records: { kind: 'flag', help: 'also print the decoded records; non-UTF-8 bytes appear as {"base64": …}' },
    'only-records': {
      kind: 'flag',
      help: 'print only the records, one JSON object each, as produce --json reads them; includes those of aborted transactions',
    },
    io: { kind: 'choice', choices: ['auto', 'uring', 'fallback'], default: 'auto', help: 'disk I/O backend' },
  },
  run: ({ options, positionals: [list = ''] }, terminal) =>
    inspectEach(list, async (path) => {
      const isSegment = statSync(path, { throwIfNoEntry: false })?.isFile() ?? false;
      const dropped = isSegment ? parseDroppedName(basename(path)) : undefined;
      const opened = dropped
        ? ok(new DroppedFileReader(path, dropped))
        : await runInspection(terminal, path, (watch) =>
            isSegment ? Inspection.ofSegment(path, options.io, watch) : Inspection.ofDirectory(path, options.io, watch),
          );
      if (!opened.ok) return opened.error;
      const inspection = opened.value;
      try {
        return await print(inspection, { ...options, file: dropped && `${droppedFolder}/${basename(path)}` }, terminal);
      } finally {
        inspection.close();
      }
    }),
});

interface OutputFormat {
  readonly json: boolean;
  readonly records: boolean;
  readonly 'only-records': boolean;
  /** Set if the batches are not in segments. */
  readonly file: string | undefined;
}

/** Prints the batches until Ctrl-C. Fails if anything was unreadable. */
async function print(inspection: BatchSource, format: OutputFormat, terminal: Terminal): Promise<ExitReason> {
  const interruption = interruptSignal(terminal);
  let count = 0;
  let isIntact = true;
  let text = format.json || format['only-records'] ? '' : heading;
  const progress = new Progress(terminal, () => ({ count }), { unit: 'batches', prints: true });
  try {
    for (const batch of inspection.batches()) {
      const records = format.records || format['only-records'] ? recordsOf(inspection, batch) : undefined;
      if (typeof records === 'string') {
        terminal.error(`millrace: ${batch.topic} ${batch.partition} offset ${batch.base}: ${records}\n`);
        isIntact = false;
      }
      text += batchText(inspection, batch, typeof records === 'string' ? null : records, format);
      count += 1;
      if (interruption.aborted) break;
      if (text.length < textSizeMax) continue;
      await terminal.bytes(Buffer.from(text));
      text = '';
      // Yield to the event loop so that Ctrl-C is handled.
      await nextTick();
    }
  } finally {
    progress.end();
  }
  terminal.out(text);
  for (const { message } of inspection.findings) terminal.error(`millrace: ${message}\n`);
  if (interruption.aborted) return failWith(terminal, `stopped by Ctrl-C; ${count} batches printed`, 'interrupted');
  return isIntact && inspection.outcome !== 'corrupt' ? 'done' : 'failed';
}

type Records = readonly DumpedRecord[];

/** `records` is null if they cannot be decoded, and undefined if they are not wanted. */
function batchText(
  inspection: BatchSource,
  batch: InspectedBatch,
  records: Records | null | undefined,
  format: OutputFormat,
): string {
  const lines = (line: (record: DumpedRecord) => string) => (records ?? []).map((record) => `${line(record)}\n`).join('');
  if (format['only-records'])
    return batch.isControl ? '' : lines((record) => JSON.stringify({ partition: batch.partition, ...record }));
  const control = batch.isControl ? inspection.bytes(batch) : undefined;
  const marker = control?.ok === true ? dumpMarker(control.value) : undefined;
  if (!format.json) return tableRow(batch, marker) + lines((record) => `    ${JSON.stringify(record)}`);
  const { topic, partition, base, last, leaderEpoch: epoch, crc, segment, position } = batch;
  const file = format.file ?? segmentFileOf(batch);
  return `${JSON.stringify({ topic, partition, base, last, epoch, crc, segment, position, file, marker, records })}\n`;
}

/** The path of the batch's segment file, relative to the data directory. */
function segmentFileOf({ topicId, partition, segment, generation }: InspectedBatch): string {
  return `topics/${topicId}-${partition}/${String(segment).padStart(20, '0')}${generation > 0 ? `-${generation}` : ''}.log`;
}

function recordsOf(inspection: BatchSource, batch: InspectedBatch): Records | string {
  const bytes = inspection.bytes(batch);
  if (!bytes.ok) return bytes.error.message;
  const records = dumpRecords(bytes.value);
  return records.ok ? records.value : records.error;
}

const heading = row('topic', 'partition', 'base', 'last', 'epoch', 'crc', 'segment', 'position', 'size');

function tableRow(batch: InspectedBatch, marker: DumpedMarker | undefined): string {
  const { topic, partition, base, last, leaderEpoch, crc, segment, position, size } = batch;
  const line = row(topic, partition, base, last, leaderEpoch, crc, segment, position, size);
  if (marker === undefined) return line;
  const { type, producerId, producerEpoch, coordinatorEpoch } = marker;
  return `${line.trimEnd()}  ${type} marker: producer ${producerId}, epoch ${producerEpoch}, coordinator epoch ${coordinatorEpoch}\n`;
}

function row(topic: string | number, ...columns: readonly (string | number)[]): string {
  return `${String(topic).padEnd(24)}${columns.map((column) => String(column).padStart(12)).join('')}\n`;
}
