import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { validateSettings } from '../testing/context.js';
import { SinkTestDriver } from '../testing/sink-driver.js';
import { httpSink } from './http-sink.js';

/** The server does not respond if `statusOf` returns undefined. */
async function sinkTo(statusOf: (body: string) => number | undefined, settings = {}) {
  const accepted: { body: string; authorization: string | undefined }[] = [];
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const status = statusOf(body);
    if (status === 200) accepted.push({ body, authorization: request.headers.authorization });
    if (status !== undefined) response.writeHead(status, { location: '/elsewhere' }).end('the reason');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  return { sink: new SinkTestDriver(httpSink, { url, ...settings }), accepted };
}

const records = [1, 2, 3, 4].map((value) => ({ value }));

test('batches are sent in order with their headers, and repeated after a server error', async () => {
  const statuses = [503];
  const { sink, accepted } = await sinkTo(() => statuses.pop() ?? 200, {
    'batch.size': '3',
    format: 'ndjson',
    headers: 'A: b | Authorization: Bearer t',
  });
  await sink.write(records);
  expect(accepted).toEqual(['1\n2\n3\n', '4\n'].map((body) => ({ body, authorization: 'Bearer t' })));
});

test('only the record that the server objects to is rejected', async () => {
  const { sink, accepted } = await sinkTo((body) => (body.includes('3') ? 422 : 200));
  await sink.write(records);
  expect(accepted.map(({ body }) => body)).toEqual(['[1,2]', '[4]']);
  expect(sink.rejected).toMatchObject([{ record: { value: 3 }, reason: expect.stringContaining('HTTP 422: the reason') }]);
});

test.each([307, 401, 404, 500])('status %i fails the task and rejects no record', async (status) => {
  const { sink } = await sinkTo(() => status, { 'max.retries': '0' });
  await expect(sink.write(records)).rejects.toThrow(`HTTP ${status}`);
  expect(sink.rejected).toEqual([]);
});

test('a server that never responds fails the task', async () => {
  const { sink } = await sinkTo(() => undefined, { 'max.retries': '0', 'request.timeout.ms': '20' });
  await expect(sink.write(records)).rejects.toThrow('no response within 20 ms');
});

test('malformed headers are rejected without being quoted', async () => {
  expect(await validateSettings(httpSink, { url: 'http://a', headers: 's3cret' })).toEqual({
    headers: expect.stringMatching(/^must be headers(?!.*s3cret)/),
  });
});
