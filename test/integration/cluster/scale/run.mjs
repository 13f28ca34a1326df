// Measures the controller of a large simulated cluster. docs/internals/scaling.md has the results.
//
//   npm run build && node --expose-gc test/integration/cluster/scale/run.mjs [--nodes 300] [--topics 1000]

import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';

const { values } = parseArgs({
  options: { nodes: { type: 'string', default: '300' }, topics: { type: 'string', default: '1000' } },
});
const size = { nodesCount: Number(values.nodes), topicsCount: Number(values.topics) };
if (globalThis.gc === undefined || !(size.nodesCount >= 12 && size.topicsCount >= 1)) {
  console.error('usage: node --expose-gc run.mjs [--nodes N, at least 12] [--topics N, with 200 partitions each]');
  process.exit(2);
}

// Vitest would slow every call between modules. This compiles only the test code, and runs it with the build in dist/.
const bundle = new URL('../../../../dist/controller-scale.mjs', import.meta.url);
await build({
  entryPoints: [fileURLToPath(new URL('measure.ts', import.meta.url))],
  outfile: fileURLToPath(bundle),
  bundle: true,
  platform: 'node',
  format: 'esm',
  external: ['@millrace/*'],
  plugins: [
    {
      name: 'use-the-build',
      setup: ({ onResolve }) =>
        onResolve({ filter: /\.\.\/ts\// }, ({ path }) => ({ path: path.replace(/.*?\/ts\//, './'), external: true })),
    },
  ],
});
/** @type {typeof import('./measure.js')} */
const { measure } = await import(bundle.href);

/** @param {string} text */
const showProgress = (text) => void (process.stderr.isTTY && process.stderr.write(`\r\u001b[K${text}`));
/** @param {string} text */
function print(text) {
  showProgress('');
  console.log(text);
}
/** @param {string} name @param {readonly string[]} cells */
const printRow = (name, cells) => print(name.padEnd(36) + cells.map((cell) => cell.padStart(15)).join(''));
/** @param {number} bytes */
const mebibytes = (bytes) => `${(bytes / 2 ** 20).toFixed(1)} MiB`;

print(`${size.nodesCount} nodes, ${200 * size.topicsCount} partitions with three replicas`);
const movesCount = await measure(size, {
  onProgress: showProgress,
  onMemory: ({ heapSize, snapshotSize }) => {
    print(`metadata: ${mebibytes(heapSize)} of heap on each cluster thread, and a snapshot of ${mebibytes(snapshotSize)}\n`);
    printRow('on the controller, in ms', ['CPU', 'wall', 'longest event', 'simulated']);
  },
  onCost: (duty, { cpuMs, wallMs, longestEventMs, simulatedMs }) =>
    printRow(
      duty,
      [cpuMs, wallMs, longestEventMs, simulatedMs].map((value) => value.toFixed(0)),
    ),
});
print(`\nthe plan has ${movesCount} moves`);
