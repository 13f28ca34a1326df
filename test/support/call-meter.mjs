// Loaded into every thread of a node with `--import`. After each SIGUSR2, every data thread appends a line to a file, with its
// JavaScript calls since the last one, by source file.

import { appendFileSync, readFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { BroadcastChannel, isMainThread, threadId } from 'node:worker_threads';

const channel = new BroadcastChannel('call-meter');
channel.unref();

/**
 * Where each source file starts in a bundle, last first. esbuild marks that with a comment.
 * @type {Map<string, readonly RegExpExecArray[]>}
 */
const starts = new Map();

/** @param {string} url @param {number} offset */
function sourceAt(url, offset) {
  if (!starts.has(url)) starts.set(url, [...readFileSync(new URL(url), 'utf8').matchAll(/^\/\/ (\S+\.[jt]s)$/gm)].reverse());
  return starts.get(url)?.find(({ index }) => index <= offset)?.[1] ?? '';
}

if (isMainThread) process.on('SIGUSR2', () => channel.postMessage('report'));
else {
  const file = `${new URL(import.meta.url).searchParams.get('directory')}/${process.pid}-${threadId}`;
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true });
  channel.onmessage = () =>
    session.post('Profiler.takePreciseCoverage', (_error, { result }) => {
      /** @type {Record<string, number>} */
      const calls = {};
      for (const { url, functions } of result.filter(({ url }) => url.includes('/dist/program/')))
        for (const { startOffset, count } of functions.flatMap(({ ranges }) => ranges.slice(0, 1))) {
          const source = sourceAt(url, startOffset);
          calls[source] = (calls[source] ?? 0) + count;
        }
      if ([...starts.keys()].some((url) => url.endsWith('/data-worker.js'))) appendFileSync(file, `${JSON.stringify(calls)}\n`);
    });
}
