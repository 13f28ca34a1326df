import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { root, sourceCondition } from '#paths';
import { launch } from './chromium.js';

// Renders one row of the console's record list in Chromium, without a node.

const contents = `
  import { signal } from '@preact/signals';
  import { h, render } from 'preact';
  import { RecordLine } from './record-line.tsx';
  const empty = { bytes: null, size: 0 };
  const row = { kind: 'record', partition: 0, offset: 7, timestamp: 0, key: empty, value: empty, headers: [], headersCount: 0 };
  const decoder = { shown: () => (window.decodesCount++, window.decoded.value) };
  window.decoded = signal(undefined);
  window.decodesCount = 0;
  window.showAt = (index) => render(h(RecordLine, { number: 7, index, row, decoder, isSelected: false }), document.body);`;

test('a row gets its new aria-rowindex when rows above it are added or evicted, and is not decoded again', async () => {
  const stdin = { contents, resolveDir: join(root, 'packages/console/src/views') };
  const { outputFiles } = buildSync({ stdin, bundle: true, conditions: [sourceCondition], write: false });
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.addScriptTag({ content: outputFiles[0]?.text ?? '' });
  for (const index of [9, 4, 1004]) {
    await page.evaluate(`showAt(${index})`);
    expect(await page.getByRole('row').getAttribute('aria-rowindex')).toBe(String(index));
  }
  // Once for the key, and once for the value.
  expect(await page.evaluate('decodesCount')).toBe(2);
  // A schema that arrives later still changes the cells.
  await page.evaluate(`decoded.value = { json: '"late"' }`);
  await expect.poll(() => page.getByRole('gridcell', { name: 'late' }).count()).toBe(2);
});
