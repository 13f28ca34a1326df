import { readdirSync, readFileSync } from 'node:fs';

// Helpers for reading /proc and /sys. Containers hide much of both, so anything unreadable is treated as unknown.

export function tryReadText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return undefined;
  }
}

export function tryListDirectory(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
