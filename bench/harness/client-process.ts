// Runs a client in a process of its own, so that it shares no event loop and no garbage collector with another client.
// The child runs this file. It constructs the client, and calls one of its methods for each message from the parent.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { defaultEnvironment, killAtExit } from './child-server.js';

const program = fileURLToPath(import.meta.url);

type Method = (...args: never[]) => Promise<unknown>;

/** Starts an instance of a class that the module at `moduleUrl` exports. `execArgv` has the options of Node. */
export function startClientProcess<Client extends Record<keyof Client, Method>>(
  moduleUrl: string,
  { name }: new () => Client,
  execArgv = process.execArgv,
) {
  const child = fork(program, [moduleUrl, name], { serialization: 'advanced', env: defaultEnvironment(), execArgv });
  killAtExit(child);
  // Any error in a client ends its process, and must fail the scenario even if no call is waiting.
  child.on('exit', (code, signal) => {
    if (!child.killed) throw new Error(`the ${name} process ended with ${code ?? signal}`);
  });
  return {
    pid: child.pid ?? Number.NaN,
    /** Calls must not overlap. */
    async call<Name extends keyof Client>(
      method: Name,
      ...args: Parameters<Client[Name]>
    ): Promise<Awaited<ReturnType<Client[Name]>>> {
      child.send([method, args]);
      const [{ result }] = await once(child, 'message');
      return result;
    },
    kill: () => void child.kill('SIGKILL'),
  };
}

if (process.argv[1] === program) {
  const [moduleUrl = '', name = ''] = process.argv.slice(2);
  const client = import(moduleUrl).then((module) => new module[name]());
  process.on('message', async ([method, args]: [string, unknown[]]) => {
    process.send?.({ result: await (await client)[method](...args) });
  });
  process.on('disconnect', () => process.exit(1));
}
