import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, test, vi } from 'vitest';
import type { Client } from '../core/index.js';
import { MillraceProvider, useConnectionStatus, useKey, useStream, useTable } from './index.js';

// The behaviour in a browser is tested in test/e2e/browser/react.long.test.ts.

const Statuses = () =>
  [useConnectionStatus(), useTable('t'), useKey('t', 'k'), useStream('t')].map(({ status }) => status).join();

test('on a server, the hooks render their loading state and open nothing', async () => {
  const open = vi.fn();
  for (const props of [{ connect: open }, { client: { table: open, scan: open } as unknown as Client }])
    expect(renderToString(createElement(MillraceProvider, props, createElement(Statuses)))).toBe(
      'connecting,loading,loading,loading',
    );
  await new Promise((resolve) => setTimeout(resolve));
  expect(open).not.toHaveBeenCalled();
});

const record = { topic: 't', partition: 0, offset: 0, timestamp: 1, key: null, value: 2, headers: [] };
const Values = () =>
  [
    useKey('t', 'k', { initialData: 0 }).value,
    useTable('t', { initialData: [['k', 1]] }).data.get('k'),
    useStream('t', { windowMs: 1000, initialData: [record] }).records[0]?.value,
  ].join();

test('on a server, the hooks render their initial data', () => {
  expect(renderToString(createElement(MillraceProvider, { client: undefined }, createElement(Values)))).toBe('0,1,2');
});

test('a hook without a provider says what is missing', () => {
  expect(() => renderToString(createElement(Statuses))).toThrow('need a <MillraceProvider>');
});
