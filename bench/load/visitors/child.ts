// Runs a load in a process of its own, which has its own limit on open files.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { killAtExit } from '../../harness/child-server.js';

type Methods = Readonly<Record<string, (argument: never) => unknown>>;

/** Calls must not overlap. */
export function startChild<Api extends Methods>(program: string) {
  const child = fork(new URL(program, import.meta.url), { execArgv: ['--max-semi-space-size=64', '--max-old-space-size=8000'] });
  killAtExit(child);
  const exited = once(child, 'exit').then(([code]) => [{ error: `${program} has exited with ${code}` }]);
  return {
    pid: child.pid as number,
    kill: () => child.kill('SIGKILL'),
    async call<Name extends keyof Api>(
      name: Name,
      ...[argument]: Parameters<Api[Name]>
    ): Promise<Awaited<ReturnType<Api[Name]>>> {
      child.send({ name, argument });
      const [{ result, error }] = await Promise.race([once(child, 'message'), exited]);
      if (error !== undefined) throw new Error(error);
      return result;
    },
  };
}

export function serveParent(api: Methods): void {
  process.on('disconnect', () => process.exit());
  process.on('message', async ({ name, argument }: { name: string; argument: never }) => {
    process.send?.({ result: await api[name]?.(argument) });
  });
}
