// DATA/clean-stop holds the start count of the last run if that run synced everything and closed its shards, and is empty
// otherwise. The replicas of a node that stopped cleanly can be elected without comparing logs (decision 0127). The file is
// never synced: losing it only costs that comparison.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DataDirectory } from '../native/log.js';

const fileOf = (data: string) => join(data, 'clean-stop');

/** Whether the previous run stopped cleanly. Empties the file, so that a copy of the running directory says that it did not. */
export function takeCleanStop(data: string, { report }: DataDirectory): boolean {
  const { incarnation, entries, truncatedSize, damaged, quarantined } = report;
  const isAsClosed = entries + truncatedSize + damaged.length + quarantined.length === 0;
  const recorded = unlessFailing(() => readFileSync(fileOf(data), 'utf8'));
  unlessFailing(() => writeFileSync(fileOf(data), ''));
  return isAsClosed && recorded === `${incarnation - 1}\n`;
}

/** Call it after every shard has closed without a problem, while the directory is still locked. */
export function recordCleanStop(data: string, { report }: DataDirectory): void {
  unlessFailing(() => writeFileSync(fileOf(data), `${report.incarnation}\n`));
}

function unlessFailing<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
