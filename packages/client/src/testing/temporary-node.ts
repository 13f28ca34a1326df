// A node on free loopback ports whose process and directory cannot outlive this process. `startBroker` and `millrace tune` use
// it.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';

/** @internal Resolves to the child's first line of output, or to undefined if it exits without printing one. */
export function firstLine(child: ChildProcess & { readonly stdout: Readable }): Promise<string | undefined> {
  const lines = createInterface({ input: child.stdout });
  return Promise.race([once(lines, 'line').then(([line]) => String(line)), once(child, 'close').then(() => undefined)]);
}

/** Broker settings, under the names of their command-line options or under Kafka's names. */
export type BrokerSettings = Readonly<Record<string, string | number | boolean>>;

export interface TemporaryNode {
  /** The address for `connect`, WebSocket and HTTP, as HOST:PORT. */
  readonly gateway: string;
  /** The address for Kafka clients, as HOST:PORT. */
  readonly kafka: string;
  readonly pid: number;
  /** Kills the node and deletes its directory. Rejects with the end of its log if it had exited by itself. */
  stop(): Promise<void>;
}

/**
 * A shell runs the node, because a process that is killed with SIGKILL cannot clean up after itself. The shell's stdin is a pipe
 * from this process, which closes however this process ends. The shell then kills the node and deletes the directory. `$0` is the
 * directory, and `$@` the node's command line. The shell closes its own output, so that it cannot die of SIGPIPE before it is
 * done.
 */
const supervisor = (otherDirectories: readonly string[]) => `
exec 3<&0
"$@" 3<&- &
node=$!
exec >/dev/null 2>&1
{ read -r line <&3; kill -KILL $node; } &
watcher=$!
wait $node
status=$?
kill $watcher
rm -rf "$0" ${otherDirectories.map(quoted).join(' ')}
exit $status
`;

const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;

/** The shell's exit status for a command that SIGKILL has ended. */
const killedStatus = 137;
const logLinesMax = 50;

/**
 * Starts `command` (the `millrace` command, with its interpreter if it needs one) in `directory`, which is deleted afterwards.
 */
export async function startTemporaryNode(
  command: readonly string[],
  directory: string,
  settings: BrokerSettings,
  /** These are deleted too. */
  otherDirectories: readonly string[] = [],
): Promise<TemporaryNode> {
  const given = Object.entries(settings).map(([name, value]) => [name.replaceAll('.', '-'), value] as const);
  const all = new Map([['gateway', '127.0.0.1:0'], ['kafka', '127.0.0.1:0'], ['log-level', 'warn'], ...given]);
  const options = [...all].map(([name, value]) => `--${name}=${value}`);
  // The node must not inherit the settings of this machine's own node, or this process's loaders and debugger.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(MILLRACE_|NODE_OPTIONS$)/.test(name)));
  // It is detached so that Ctrl-C, or a signal to this process's group, does not end the shell before it has cleaned up.
  const shell = spawn('/bin/sh', ['-c', supervisor(otherDirectories), directory, ...command, 'start', ...options], {
    cwd: directory,
    env,
    detached: true,
  });
  const log: string[] = [];
  createInterface({ input: shell.stderr }).on('line', (line) => log.push(line) > logLinesMax && log.shift());
  const ready = await firstLine(shell);
  if (ready === undefined) throw new Error(`the node did not start:\n${log.join('\n')}`);
  const { pid, gateway, kafka } = JSON.parse(ready) as { pid: number; gateway: string; kafka: readonly string[] };
  const closed = once(shell, 'close');
  // A node that is never stopped must not keep this process alive.
  const handles = [shell, ...([shell.stdin, shell.stdout, shell.stderr] as Socket[])];
  for (const handle of handles) handle.unref();
  const stop = async () => {
    for (const handle of handles) handle.ref();
    shell.stdin.destroy();
    const [status] = await closed;
    if (status !== killedStatus) throw new Error(`the node exited with code ${status} before it was stopped:\n${log.join('\n')}`);
  };
  let stopping: Promise<void> | undefined;
  return { pid, gateway: gateway.replace('http://', ''), kafka: kafka[0] ?? '', stop: () => (stopping ??= stop()) };
}
