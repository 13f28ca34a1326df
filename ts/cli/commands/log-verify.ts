import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import type { ExitReason } from '../../model/exit-codes.js';
import { type Finding, Inspection } from '../../native/inspection.js';
import { withProgress } from '../client/progress.js';
import { defineCommand, failWith, interruptSignal, type Terminal } from '../command.js';
import { inspectEach, runInspection } from '../log/run-inspection.js';

const reasons: Readonly<Record<Inspection['outcome'], ExitReason>> = {
  clean: 'done',
  'torn-tail': 'tornTail',
  corrupt: 'verifyCorrupt',
};

export const command = defineCommand({
  summary:
    'Check a data directory without modifying it; exits with 0 if clean, 3 for a torn tail that recovery would truncate, 4 for corruption',
  example: 'millrace log verify ./data',
  positionals: [{ name: 'DIR', help: "a data directory that is not in use, or a node's directories separated by commas" }],
  options: {
    json: { kind: 'flag', help: 'print JSON' },
    io: { kind: 'choice', choices: ['auto', 'uring', 'fallback'], default: 'auto', help: 'disk I/O backend' },
  },
  run: ({ options, positionals: [list = ''] }, terminal) =>
    inspectEach(list, async (path, isOneOfSeveral) => {
      const opened = await runInspection(terminal, path, (watch) => Inspection.ofDirectory(path, options.io, watch));
      if (!opened.ok) return opened.error;
      for (const other of directoriesInside(path))
        terminal.error(`millrace: skipping ${other}, which is a separate data directory\n`);
      const { outcome, findings } = opened.value;
      const interruption = interruptSignal(terminal);
      const batchesCount = await countBatches(opened.value, interruption, terminal);
      opened.value.close();
      if (interruption.aborted)
        return failWith(terminal, `stopped by Ctrl-C; ${batchesCount} batches checked, ${outcome} so far`, 'interrupted');
      if (options.json)
        terminal.out(`${JSON.stringify({ ...(isOneOfSeveral && { path }), outcome, batches: batchesCount, findings })}\n`);
      else terminal.out(`${findings.map(formatFinding).join('')}${path}: ${outcome}, ${batchesCount} batches\n`);
      return reasons[outcome];
    }),
});

/**
 * Finds nested data directories. They appear when a directory is copied onto an existing older copy, which puts the new one
 * inside it.
 */
function directoriesInside(path: string): readonly string[] {
  const inside = readdirSync(path).map((name) => join(path, name));
  return inside.filter((name) => existsSync(join(name, 'superblock.a')));
}

const batchesPerTick = 4096;

/** Counts all batches, yielding to the event loop regularly so that Ctrl-C and the progress display work. */
function countBatches(inspection: Inspection, interruption: AbortSignal, terminal: Terminal): Promise<number> {
  let count = 0;
  const snapshot = () => ({ count });
  return withProgress(terminal, 'batches', snapshot, async () => {
    for (const _ of inspection.batches()) {
      if (++count % batchesPerTick === 0) await nextTick();
      if (interruption.aborted) break;
    }
    return count;
  });
}

function formatFinding({ kind, topic, partition, message }: Finding): string {
  return `${kind}: ${topic === '' ? '' : `${topic} ${partition}: `}${message}\n`;
}
