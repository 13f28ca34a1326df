// The text that `millrace backup schedule` prints, and the summary of a pruning.

import { durationText } from '@millrace/common/quantities';
import type { BackupRun, BackupStatus, PruneResult } from '@millrace/protocol/admin/backup';
import { columns, counted, printable, sizeText } from '../client/columns.js';

const runsShownMax = 10;

export const timeText = (timeMs: number) => new Date(timeMs).toISOString().replace(/\.\d+/, '');

export function pruneText({ deletedBackups, deletedObjects, deletedSize }: PruneResult): string {
  const backups = counted(deletedBackups.length, 'old backup');
  return `deleted ${backups} and ${counted(deletedObjects, 'unused object')} (${sizeText(deletedSize)})\n`;
}

export function schedulePage(status: BackupStatus, nowMs: number): string {
  const rows = status.runs.slice(0, runsShownMax).map(runRow);
  const history = rows.length === 0 ? '' : `\n${columns(['started', 'by', 'took', 'uploaded', 'result'], rows)}`;
  const jobRows = (status.jobs ?? []).map((job) => [
    job.id,
    job.kind,
    job.url,
    `${Math.floor(job.part * 100)} %`,
    sizeText(job.size),
  ]);
  const jobs = jobRows.length === 0 ? '' : `\n${columns(['job', 'kind', 'location', 'done', 'size'], jobRows)}`;
  return `${scheduleText(status, nowMs)}\n${jobs}${history}`;
}

function scheduleText({ schedule, running, nextRunMs = 0 }: BackupStatus, nowMs: number): string {
  if (schedule === undefined) return 'no backups are scheduled; start with --to s3://BUCKET/PREFIX';
  const { url, intervalMs, keep, verify } = schedule;
  const summary = `backing up to ${printable(url)} every ${durationText(intervalMs)}, keeping ${keep}${verify ? ', verifying each' : ''}`;
  if (running !== undefined) {
    return `${summary}\nrunning on node ${running.nodeId}: ${Math.floor(running.part * 100)} %, ${sizeText(running.size)} uploaded`;
  }
  const next = nextRunMs > nowMs ? `in ${durationText(nextRunMs - nowMs)}` : 'now; `millrace backup schedule` shows its result';
  return `${summary}\nthe next backup starts ${next}`;
}

function runRow({ startedMs, nodeId, durationMs, uploadedSize, backupId, error }: BackupRun): readonly string[] {
  const uploaded = uploadedSize === undefined ? '-' : sizeText(uploadedSize);
  const by = nodeId === undefined ? 'request' : `node ${nodeId}`;
  return [timeText(startedMs), by, durationText(durationMs), uploaded, backupId ?? `failed: ${error}`];
}
