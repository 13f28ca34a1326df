import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Client } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import type { TaskStatus } from '@millrace/connect/internal/control/status';

const builtMain = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));
const running = new Set<ChildProcess>();

export interface WorkerProcessOptions {
  /** Further options of `millrace connect`. */
  readonly args?: readonly string[];
  readonly nodeFlags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** The `millrace` script of a release. */
  readonly main?: string;
}

export type RunningWorker = Awaited<ReturnType<typeof startWorker>>;

/** Starts `millrace connect` in its own process. Resolves once it is ready, or rejects with its log if it exits first. */
export async function startWorker(
  bootstrap: string,
  { args = [], nodeFlags = [], env, cwd, main = builtMain }: WorkerProcessOptions = {},
) {
  const command = [...nodeFlags, main, 'connect', '--bootstrap', bootstrap, '--listen', '127.0.0.1:0', ...args];
  const child = spawn(process.execPath, command, { env: { ...process.env, ...env }, cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  running.add(child);
  const exited = once(child, 'close').then(([code]): number | null => {
    running.delete(child);
    return code;
  });
  const log: string[] = [];
  createInterface({ input: child.stderr }).on('line', (line) => log.push(line));
  const [ready] = await Promise.race([once(createInterface({ input: child.stdout }), 'line'), exited.then(() => [])]);
  if (ready === undefined) throw new Error(`the worker exited before it was ready:\n${log.join('\n')}`);
  const { pid, url }: { pid: number; url: string } = JSON.parse(ready);

  async function request(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
    const response = await fetch(url + path, {
      method,
      headers: { 'content-type': 'application/json', connection: 'close', ...headers },
      body: JSON.stringify(body),
    });
    return { status: response.status, body: JSON.parse((await response.text()) || 'null') };
  }

  return {
    pid,
    url,
    log,
    exited,
    request,
    /** Creates or reconfigures a connector, and throws if the worker rejects it. */
    async put(name: string, config: object): Promise<void> {
      const { status, body } = await request('PUT', `/connectors/${name}/config`, config);
      if (status >= 300) throw new Error(body.message);
    },
    tasks: async (name: string): Promise<readonly TaskStatus[]> =>
      (await request('GET', `/connectors/${name}/status`)).body.tasks,
    kill(signal: NodeJS.Signals): Promise<number | null> {
      child.kill(signal);
      return exited;
    },
  };
}

/** Kills the workers that a test left running. */
export function killWorkers(): void {
  for (const child of running) child.kill('SIGKILL');
}

export const testPlugin = fileURLToPath(new URL('../fixtures/connect-plugin', import.meta.url));

/** The committed records of a topic as text, partition by partition. A topic that does not exist has none. */
export async function committedRecords(client: Client, topic: string) {
  const records: { key: string; value: string; headers: Record<string, string> }[] = [];
  const textOf = (bytes: Uint8Array | null) => Buffer.from(bytes ?? []).toString();
  const [description] = await client.admin.listTopics([topic]);
  for (const partition of description?.partitions.keys() ?? []) {
    for await (const { key, value, headers } of read(client, { topic, partition })) {
      records.push({
        key: textOf(key),
        value: textOf(value),
        headers: Object.fromEntries(headers.map((header) => [header.name, textOf(header.value)])),
      });
    }
  }
  return records;
}
