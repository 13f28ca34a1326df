import { mkdtempSync, rmSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll } from 'vitest';

const root = fileURLToPath(new URL('../../target/log-tests', import.meta.url));
const created: string[] = [];

/** Creates an empty directory that the caller removes. It is placed next to the build output, on a disk that supports O_DIRECT. */
export async function newLastingDirectory(): Promise<string> {
  await mkdir(root, { recursive: true });
  return mkdtempSync(join(root, 'd'));
}

/** Creates an empty directory that is removed when the test file ends. */
export async function newDirectory(): Promise<string> {
  const directory = await newLastingDirectory();
  created.push(directory);
  return directory;
}

/** Call once in each test file that creates directories. */
export function removeDirectoriesAfterwards(): void {
  afterAll(() => {
    for (const directory of created.splice(0)) rmSync(directory, { recursive: true, force: true });
  });
}
