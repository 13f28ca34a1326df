import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { exitCodes } from '../../model/exit-codes.js';

// These tests run the built command on the real machine. The findings vary by machine, so they check only that the report is
// consistent.
const main = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));

interface Report {
  readonly canRun: boolean;
  readonly checks: readonly { check: string; value: string; verdict: string; advice: string }[];
  readonly facts: {
    readonly syncs: readonly { error: string; p50Us: number; p99Us: number; count: number }[];
  };
}

function doctor(data: string): { report: Report; status: number | null } {
  const { stdout, status } = spawnSync(process.execPath, [main, 'doctor', '--json', '--data', data], { encoding: 'utf8' });
  return { report: JSON.parse(stdout), status };
}

test('the exit code matches the report, and the directory is left unchanged', () => {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-doctor-'));
  try {
    const { report, status } = doctor(directory);
    expect(status).toBe((report.canRun ? exitCodes.done : exitCodes.failed).code);
    expect(report.canRun).toBe(report.checks.every(({ verdict }) => verdict !== 'fail'));
    expect(readdirSync(directory)).toEqual([]);
    for (const { advice, verdict } of report.checks) expect(advice === '').toBe(verdict === 'ok');
    for (const { error, p50Us, p99Us, count } of report.facts.syncs) {
      if (error !== '') continue;
      expect(count).toBeGreaterThan(0);
      expect(p99Us).toBeGreaterThanOrEqual(p50Us);
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('fails for a directory that is not writable', () => {
  const { report, status } = doctor('/proc/self');
  expect(status).toBe(exitCodes.failed.code);
  expect(report.checks.find(({ verdict }) => verdict === 'fail')?.check).toBe('data directory');
});
