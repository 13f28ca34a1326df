// Loaded into every thread of a node with `--import`. After each SIGUSR2, every worker thread appends a line to a file, with its
// JavaScript calls since the last one, by the path of their module in dist/.

import { appendFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { BroadcastChannel, isMainThread, threadId } from 'node:worker_threads';

const channel = new BroadcastChannel('call-meter');
channel.unref();

if (isMainThread) process.on('SIGUSR2', () => channel.postMessage('report'));
else {
  const file = `${new URL(import.meta.url).searchParams.get('directory')}/${process.pid}-${threadId}`;
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true });
  channel.onmessage = () =>
    session.post('Profiler.takePreciseCoverage', (_error, { result }) => {
      const calls = result.map(({ url, functions }) => [
        url.split('/dist/')[1] ?? '',
        functions.reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), 0),
      ]);
      appendFileSync(file, `${JSON.stringify(Object.fromEntries(calls))}\n`);
    });
}
