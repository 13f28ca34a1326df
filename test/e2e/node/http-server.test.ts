import { readFileSync } from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { library } from '../../support/gateway/http-server.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

// Tests how a real node chooses between node:http and uWebSockets.js.

removeDirectoriesAfterwards();
afterEach(() => {
  killAll();
  vi.unstubAllEnvs();
});

async function expectServer(isLibrary: boolean): Promise<void> {
  const node = await startNode(await newDirectory());
  // A large token needs more than the 4 KiB of headers that uWebSockets.js allows by default.
  const { status, headers } = await fetch(`${node.url}/healthz`, { headers: { 'x-large': 'x'.repeat(7000) } });
  // Only node:http sends a Keep-Alive header.
  expect([status, headers.has('keep-alive')]).toEqual([200, !isLibrary]);
  expect(readFileSync(`/proc/${node.pid}/maps`, 'utf8').includes('/uws.node')).toBe(isLibrary);
  expect(await node.kill('SIGTERM')).toBe(0);
  expect(node.log.join('\n')).not.toMatch(/uWebSockets|node:http/);
}

test('by default a node uses node:http, and neither loads nor mentions uWebSockets.js', async () => {
  vi.stubEnv('MILLRACE_HTTP_SERVER', undefined);
  await expectServer(false);
});

if (library !== undefined) {
  test('the nodes of a run on uWebSockets.js serve with it', () => expectServer(true));

  test('http-server=library fails with the cause where the binary does not load', async () => {
    const cause = "/lib/libc.so.6: version `GLIBC_2.38' not found";
    const preload = `const { dlopen } = process;
      process.dlopen = (module, path) => {
        if (path.endsWith('/uws.node')) throw new Error(${JSON.stringify(cause)});
        return dlopen(module, path);
      };`;
    vi.stubEnv('NODE_OPTIONS', `--import data:text/javascript,${encodeURIComponent(preload)}`);
    const { code, log } = await startFailingNode(await newDirectory());
    expect(code).toBe(1);
    expect(log).toContain(`http-server=library cannot load uWebSockets.js: ${cause}. It needs x64, Node.js 26 and glibc 2.38`);
  });
}
