import { afterEach, expect, test, vi } from 'vitest';
import { type EncodedResponse, HttpDispatcher } from './server.js';

afterEach(() => vi.unstubAllGlobals());

/** Returns a function that starts a chunked POST. The server echoes each body. */
function serverWith(bodySizeMax: number, bodiesSizeMax: number) {
  const dispatcher = new HttpDispatcher(
    {
      bodySizeMax,
      bodiesSizeMax,
      admit: () => ({ isAdmitted: true }),
      serve: async ({ body }) => ({ status: 200, headers: {}, body }),
      rejected: () => undefined,
      onException: () => undefined,
    },
    false,
  );
  return () => {
    let send: (response: EncodedResponse) => void;
    const response = new Promise<EncodedResponse>((resolve) => {
      send = resolve;
    });
    let receive: (chunk: Uint8Array, isLast: boolean) => void;
    dispatcher.dispatch({
      head: {
        method: 'POST',
        path: '/',
        query: new URLSearchParams(),
        header: () => '',
        transport: { host: '192.0.2.7', isTls: false, certificate: undefined },
      },
      onFinished: () => undefined,
      onBody: (callback) => {
        receive = callback;
      },
      send: (encoded) => send(encoded),
      abort: () => undefined,
    });
    return {
      writeByteByByte(bytes: Buffer) {
        for (let at = 0; at < bytes.length; at++) receive(bytes.subarray(at, at + 1), false);
      },
      end(bytes = Buffer.alloc(0)) {
        receive(bytes, true);
        return response;
      },
    };
  };
}

test('a body sent in one-byte chunks arrives intact and takes a logarithmic number of allocations', async () => {
  const request = serverWith(10_000, 10_000)();
  const body = Buffer.from(Array.from({ length: 9000 }, (_, index) => index % 251));
  const construct = vi.fn(Reflect.construct);
  vi.stubGlobal('Uint8Array', new Proxy(Uint8Array, { construct: (target, values) => construct(target, values) as object }));
  request.writeByteByByte(body);
  vi.unstubAllGlobals();
  expect(construct).toHaveBeenCalledTimes(Math.ceil(Math.log2(body.length)) + 1);
  expect(body.equals((await request.end()).body)).toBe(true);
});

test('the capacity of a body buffer counts against the budget until the body is complete', async () => {
  const post = serverWith(1024, 1500);
  const stalled = post();
  stalled.writeByteByByte(Buffer.alloc(513));
  expect((await post().end(Buffer.alloc(477))).status).toBe(503);
  expect((await post().end(Buffer.alloc(476))).status).toBe(200);
  expect((await stalled.end()).status).toBe(200);
  post().writeByteByByte(Buffer.alloc(1024));
  expect((await post().end(Buffer.alloc(476))).status).toBe(200);
});
