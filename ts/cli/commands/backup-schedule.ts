import { type BackupStatus, backupsPath } from '@millrace/protocol/admin/backup';
import { schedulePage } from '../backup/pages.js';
import { toOptions } from '../backup/session.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { type RestRequest, requestNode } from '../client/rest.js';
import { defineCommand, type Invocation } from '../command.js';
import { UsageError } from '../usage-error.js';

const path = `${backupsPath}/schedule`;
const timeoutMs = 40_000;
const unitMs: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

const options = {
  ...toOptions,
  to: { ...toOptions.to, help: 'set the schedule; every node needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY' },
  every: { kind: 'text', value: 'DURATION', help: 'time between backups, such as 30s, 15m or 1d; by default 1h' },
  keep: { kind: 'count', value: 'N', min: 1, help: 'how many backups to keep; by default 48' },
  verify: { kind: 'flag', help: 'read each whole backup back before older ones are deleted' },
  now: { kind: 'flag', help: 'start the next scheduled backup now' },
  off: { kind: 'flag', help: 'remove the schedule; the backups stay' },
  ...jsonOption,
  ...clientOptions,
} as const;

export const command = defineCommand({
  summary: 'Show or set the schedule on which the cluster backs itself up',
  example: 'millrace backup schedule --to s3://backups/production --every 1h --keep 48',
  options,
  run({ options: given }, terminal) {
    const change = changeOf(given);
    return withGateway(given, terminal, async (address) => {
      if (change !== undefined) await requestNode(address, { ...change, timeoutMs });
      const status = (await requestNode(address, { method: 'GET', path: backupsPath, timeoutMs })) as unknown as BackupStatus;
      terminal.out(given.json ? `${JSON.stringify(status)}\n` : schedulePage(status, Date.now()));
      return 'done';
    });
  },
});

function changeOf(given: Invocation<typeof options>['options']): RestRequest | undefined {
  const { to: url, endpoint, region, every = '1h', keep = 48, verify, rate, now, off } = given;
  if (off && (now || url !== undefined)) throw new UsageError('--off cannot be combined with --to or --now');
  if (url !== undefined) {
    const body = { url, endpoint, region, intervalMs: parseInterval(every), keep, verify, maxBytesPerSecond: rate };
    return { method: 'PUT', path, body };
  }
  const stray = (['endpoint', 'region', 'every', 'keep', 'verify', 'rate'] as const).find((name) => given[name]);
  if (stray !== undefined) throw new UsageError(`--${stray} needs --to, because the schedule is replaced as a whole`);
  if (off) return { method: 'DELETE', path };
  return now ? { method: 'POST', path: `${path}/run`, body: {} } : undefined;
}

function parseInterval(text: string): number {
  const [, count, unit = ''] = /^([1-9]\d{0,5})([smhd])$/.exec(text) ?? [];
  const ms = unitMs[unit];
  if (ms === undefined) throw new UsageError(`--every must be a duration such as 30s, 15m, 1h or 1d, not "${text}"`);
  return Number(count) * ms;
}
