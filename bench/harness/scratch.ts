import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';

const prefix = 'millrace-bench-';

/** Creates this process's scratch directory, and removes any that killed processes left next to it. */
export function openScratch(parent: string): string {
  const directory = join(parent, `${prefix}${process.pid}`);
  mkdirSync(directory, { recursive: true });
  for (const name of readdirSync(parent).filter(isAbandoned)) removeScratch(join(parent, name));
  return directory;
}

/** With `--directory` the parent may contain unrelated directories, so match only our own names whose process is gone. */
function isAbandoned(name: string): boolean {
  const pid = name.startsWith(prefix) ? name.slice(prefix.length) : '';
  return /^\d+$/.test(pid) && !existsSync(`/proc/${pid}`);
}

export function removeScratch(directory: string): void {
  // A process that was just killed may still be writing.
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
}
