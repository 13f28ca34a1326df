import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { ObjectStore } from '@millrace/common/s3/client';
import { installed, installPython } from '../../../bench/peers/installed.js';
import { newDirectory } from '../directory.js';
import { keysOf } from './server.js';

const requirements = fileURLToPath(new URL('requirements.txt', import.meta.url));
const printRows = `
import duckdb, json, sys
duckdb.sql('SET enable_progress_bar = false')
result = duckdb.sql(sys.argv[1])
print(json.dumps([dict(zip(result.columns, row)) for row in result.fetchall()]))`;

/** Installs the `duckdb` Python package on first use, and returns the path of the Python executable that can import it. */
export async function installedDuckDb(): Promise<string> {
  const home = await installed('duckdb', [requirements], async (draft) => {
    await installPython(draft, requirements);
  });
  return join(home, 'venv/bin/python');
}

/** The keys that query engines see. */
export const dataKeysOf = async (store: ObjectStore): Promise<string[]> =>
  (await keysOf(store)).filter((key) => !key.startsWith('_'));

/** Runs a query in a directory with copies of the objects, because DuckDB would have to download its S3 extension. */
export async function queryBucket(store: ObjectStore, sql: string): Promise<Record<string, unknown>[]> {
  const directory = await newDirectory();
  await mkdir(directory, { recursive: true });
  for (const key of await dataKeysOf(store)) {
    await mkdir(dirname(join(directory, key)), { recursive: true });
    await writeFile(join(directory, key), await store.get(key));
  }
  const options = { cwd: directory, env: { ...process.env, TZ: 'UTC' }, maxBuffer: 2 ** 26 };
  const { stdout } = await promisify(execFile)(await installedDuckDb(), ['-c', printRows, sql], options);
  return JSON.parse(stdout);
}
