import { execFileSync } from 'node:child_process';

/** Writes what lies in the page cache of that directory's filesystem, whoever left it there. */
export function settle(directory: string): void {
  execFileSync('sync', ['--file-system', directory]);
}
