import { execFileSync } from 'node:child_process';

/** Flushes all dirty pages of the directories' filesystems, whichever process wrote them. */
export function syncFilesystem(directories: string | readonly string[]): void {
  execFileSync('sync', ['--file-system', ...[directories].flat()]);
}
