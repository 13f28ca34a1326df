import { execFileSync } from 'node:child_process';

/** Flushes all dirty pages of the directory's filesystem, whichever process wrote them. */
export function syncFilesystem(directory: string): void {
  execFileSync('sync', ['--file-system', directory]);
}
