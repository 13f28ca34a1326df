// Helpers for testing whether a node uses uWebSockets.js or node:http.

import { expect, vi } from 'vitest';
import type { RunningNode } from '../../support/node-process.mjs';

export const loaderError = "/lib/libc.so.6: version `GLIBC_2.99' not found";

/** Makes uWebSockets.js fail to load in child processes, as it does with an old glibc. */
export function breakLibrary(): void {
  const preload = `import Module from 'node:module';
    const load = Module._load;
    Module._load = (name, ...rest) => {
      if (name.includes('uws_')) throw new Error(${JSON.stringify(loaderError)});
      return load(name, ...rest);
    };`;
  vi.stubEnv('NODE_OPTIONS', `--import data:text/javascript,${encodeURIComponent(preload)}`);
}

/** Stops the node and returns its log lines about the HTTP server. */
export async function stopAndReadChoices(node: RunningNode): Promise<string[]> {
  expect(await node.kill('SIGTERM')).toBe(0);
  return node.log.filter((line) => line.includes('serving HTTP with'));
}
