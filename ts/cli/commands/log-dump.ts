import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { ExitReason } from '../../model/exit-codes.js';
import { type InspectedBatch, Inspection } from '../../native/inspection.js';
import { Progress } from '../client/progress.js';
import { defineCommand, type Terminal } from '../command.js';
import { dumpRecords } from '../log/dump-records.js';
import { type DumpRow, dumpRow } from '../log/dump-rows.js';
import { runInspection } from '../log/run-inspection.js';

/** Number of characters to buffer before writing to stdout. */
const textSizeMax = 64 << 10;

export const command = defineCommand({
  summary: 'Print every batch that would survive recovery, without modifying the log',
  example: 'millrace log dump ./data --json',
  positionals: [{ name: 'DIR/FILE', help: 'a data directory, or one of its segment files' }],
  options: {
    json: {
      kind: 'flag',
      help: 'print one JSON object per batch: topic, partition, base, last, epoch, crc, segment, position, file, marker',
    },
    records: { kind: 'flag', help: 'also print the decoded records; non-UTF-8 bytes appear as {"base64": …}' },
    io: { kind: 'choice', choices: ['auto', 'uring', 'fallback'], default: 'auto', help: 'disk I/O backend' },
  },
  async run({ options, positionals }, terminal) {
    const path = resolve(positionals[0] ?? '');
    const isSegment = statSync(path, { throwIfNoEntry: false })?.isFile() ?? false;
    const opened = await runInspection(terminal, path, (watch) =>
      isSegment ? Inspection.ofSegment(path, options.io, watch) : Inspection.ofDirectory(path, options.io, watch),
    );
    if (!opened.ok) return opened.error;
    const inspection = opened.value;
    try {
      return await print(inspection, options, terminal);
    } finally {
      inspection.close();
    }
  },
});

interface OutputFormat {
  readonly json: boolean;
  readonly records: boolean;
}

async function print(inspection: Inspection, format: OutputFormat, terminal: Terminal): Promise<ExitReason> {
  const startedAt = performance.now();
  let count = 0;
  let isInterrupted = false;
  terminal.onInterrupt(() => {
    isInterrupted = true;
  });
  const now = () => ({ count, elapsedMs: performance.now() - startedAt, part: undefined });
  const progress = new Progress(terminal, now, { unit: 'batches', prints: true });
  try {
    const isIntact = await printAll(inspection, format, terminal, () => {
      count += 1;
      return !isInterrupted;
    });
    if (isInterrupted) terminal.error(`millrace: stopped by Ctrl-C; ${count} batches printed\n`);
    if (isInterrupted) return 'interrupted';
    return isIntact ? 'done' : 'failed';
  } finally {
    progress.end();
  }
}

/**
 * Prints batches until `shouldContinue`, which is called after each one, returns false. Returns false if anything was
 * unreadable.
 */
async function printAll(
  inspection: Inspection,
  format: OutputFormat,
  terminal: Terminal,
  shouldContinue: () => boolean,
): Promise<boolean> {
  let isIntact = inspection.outcome !== 'corrupt';
  let text = format.json ? '' : heading;
  for (const batch of inspection.batches()) {
    const control = batch.isControl ? inspection.bytes(batch) : undefined;
    const row = dumpRow(batch, control?.ok === true ? control.value : undefined);
    text += format.json ? JSON.stringify(row).slice(0, -1) : tableRow(row, batch);
    if (format.records) {
      const records = recordsOf(inspection, batch);
      isIntact &&= typeof records !== 'string';
      text += format.json
        ? `,${JSON.stringify({ records: typeof records === 'string' ? null : records }).slice(1, -1)}`
        : recordRows(records);
      if (typeof records === 'string') terminal.error(`millrace: ${row.topic} ${row.partition} offset ${row.base}: ${records}\n`);
    }
    text += format.json ? '}\n' : '';
    if (!shouldContinue()) break;
    if (text.length < textSizeMax) continue;
    await terminal.bytes(Buffer.from(text));
    text = '';
    // Yield to the event loop so that Ctrl-C is handled.
    await new Promise((resolve) => setImmediate(resolve));
  }
  terminal.out(text);
  for (const { message } of inspection.findings) terminal.error(`millrace: ${message}\n`);
  return isIntact;
}

type Records = ReturnType<typeof dumpRecords>;

function recordsOf(inspection: Inspection, batch: InspectedBatch): Extract<Records, { ok: true }>['value'] | string {
  const bytes = inspection.bytes(batch);
  if (!bytes.ok) return bytes.error.message;
  const records = dumpRecords(bytes.value);
  return records.ok ? records.value : records.error;
}

const heading = row('topic', 'partition', 'base', 'last', 'epoch', 'crc', 'segment', 'position', 'size');

function tableRow(
  { topic, partition, base, last, epoch, crc, segment, position, marker }: DumpRow,
  { size }: InspectedBatch,
): string {
  const line = row(topic, partition, base, last, epoch, crc, segment, position, size);
  if (marker === undefined) return line;
  const { type, producerId, producerEpoch, coordinatorEpoch } = marker;
  return `${line.trimEnd()}  ${type} marker: producer ${producerId}, epoch ${producerEpoch}, coordinator epoch ${coordinatorEpoch}\n`;
}

function row(topic: string | number, ...columns: readonly (string | number)[]): string {
  return `${String(topic).padEnd(24)}${columns.map((column) => String(column).padStart(12)).join('')}\n`;
}

function recordRows(records: ReturnType<typeof recordsOf>): string {
  if (typeof records === 'string') return '';
  return records.map((record) => `    ${JSON.stringify(record)}\n`).join('');
}
