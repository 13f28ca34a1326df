import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { exitCodes } from '#ts/model/exit-codes';
import { type ClusterPlan, parsePlan } from './local-cluster/plan.ts';
import { Supervisor } from './local-cluster/supervisor.ts';

// `npm run cluster`: runs three nodes on this machine. `npm run cluster -- restart` asks the running command, through a socket in
// the data folder, to start the nodes that are down. They are then its children again, and Ctrl-C stops them with the others.

/** Under npm, one Ctrl-C arrives twice: from the terminal and from npm. */
const sameInterruptMs = 1_000;

const socketOf = ({ directory }: ClusterPlan) => join(directory, 'control.sock');
const print = (line: string) => void process.stdout.write(line);

function fail(message: string, reason: keyof typeof exitCodes = 'failed'): void {
  process.stderr.write(`${message}\n`);
  process.exitCode = exitCodes[reason].code;
}

/** Connects to the command that runs the cluster in this folder, if there is one. */
async function connectToRunning(plan: ClusterPlan): Promise<Socket | undefined> {
  const socket = connect(socketOf(plan));
  return once(socket, 'connect').then(
    () => socket,
    () => undefined,
  );
}

async function restart(plan: ClusterPlan): Promise<void> {
  const socket = await connectToRunning(plan);
  if (socket === undefined) return fail(`no cluster is running in ${plan.directory}; start it with npm run cluster`);
  socket.write('restart\n');
  const response = await text(socket);
  if (response === '') return fail('the cluster was stopped');
  const result = JSON.parse(response) as Awaited<ReturnType<Supervisor['restart']>>;
  if (result.isDone) print(result.text);
  else fail(result.text.trimEnd());
}

async function run(plan: ClusterPlan): Promise<void> {
  const other = await connectToRunning(plan);
  other?.destroy();
  if (other !== undefined) return fail(`a cluster is already running in ${plan.directory}`, 'directoryInUse');
  mkdirSync(plan.directory, { recursive: true });
  rmSync(socketOf(plan), { force: true });
  const supervisor = new Supervisor(plan, print);
  const control = createServer((socket) => {
    socket.unref().on('error', () => undefined);
    socket.once('data', async () => socket.end(JSON.stringify(await supervisor.restart())));
  }).listen(socketOf(plan));
  await once(control, 'listening');
  let stoppingSinceMs: number | undefined;
  const stop = async () => {
    if (stoppingSinceMs !== undefined) {
      if (performance.now() - stoppingSinceMs > sameInterruptMs) await supervisor.stop('SIGKILL');
      return;
    }
    stoppingSinceMs = performance.now();
    await supervisor.stop('SIGTERM');
    control.close();
    print(`all nodes have stopped; their data stays in ${plan.directory}\n`);
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, stop);
  // The nodes must still be stopped if the terminal or the pipe has gone.
  process.stdout.on('error', () => undefined);
  if ((await supervisor.start()) || stoppingSinceMs !== undefined) return;
  // The other nodes may be waiting for the one that failed, and have nothing to hand over.
  await supervisor.stop('SIGKILL');
  control.close();
  fail(`the cluster did not start; the nodes' logs are in ${plan.directory}`);
}

const args = process.argv.slice(2);
const isRestart = args[0] === 'restart';
const plan = parsePlan(args.slice(isRestart ? 1 : 0));
if (typeof plan === 'string') fail(plan, 'wrongUsage');
else await (isRestart ? restart(plan) : run(plan));
