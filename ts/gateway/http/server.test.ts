import { afterEach, expect, test, vi } from 'vitest';
import type { ClientTransport } from '../../model/config/listeners.js';
import { type EncodedResponse, HttpDispatcher } from './server.js';

const addresses = {
  clientOf: (transport: ClientTransport) => transport,
  enterForwarded: () => true,
  leaveForwarded: () => undefined,
  limiterOf: () => expect.unreachable(),
};

const userHost = '192.0.2.1';

afterEach(() => vi.unstubAllGlobals());

/** Returns a function that starts a chunked POST. The server echoes each body. */
function serverWith(bodySizeMax: number, bodiesSizeMax: number, isSecured = false) {
  const dispatcher = new HttpDispatcher({
    bodySizeMax,
    bodiesSizeMax,
    addresses,
    isSecured,
    screen: async ({ transport, onUser }) => void (transport.host === userHost && onUser?.()),
    admit: () => ({ isAdmitted: true }),
    serve: async ({ body }) => ({ status: 200, headers: {}, body }),
    elementQuotaOf: () => ({ charge: () => undefined, debtMs: 0 }),
    rejected: () => undefined,
    onFault: () => undefined,
    onException: () => undefined,
  });
  return (host = '192.0.2.7') => {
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
        transport: { host, isTls: false, certificate: undefined },
      },
      onFinished: () => undefined,
      onBody: (callback) => {
        receive = callback;
      },
      send: (encoded) => send(encoded),
      stopReading: () => undefined,
      abort: () => send({ status: 0, headers: {}, body: Buffer.alloc(0), contentLength: 0, closesConnection: true }),
    });
    return {
      write: (size: number) => receive(Buffer.alloc(size), false),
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
  const request = serverWith(10_000, 20_000)();
  const body = Buffer.from(Array.from({ length: 1000 }, (_, index) => index % 251));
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
  expect((await post('192.0.2.8').end(Buffer.alloc(477))).status).toBe(503);
  expect((await post('192.0.2.8').end(Buffer.alloc(476))).status).toBe(200);
  expect((await stalled.end()).status).toBe(200);
  post().writeByteByByte(Buffer.alloc(1024));
  expect((await post('192.0.2.8').end(Buffer.alloc(476))).status).toBe(200);
});

test('the unfinished bodies of one address, or of one IPv6 prefix, leave memory for other addresses', async () => {
  const post = serverWith(1024, 1600);
  for (let index = 0; index < 100; index++) post(`2001:db8::${index}`).writeByteByByte(Buffer.alloc(64));
  expect((await post('2001:db8::ffff').end(Buffer.alloc(64))).status).toBe(503);
  expect((await post().end(Buffer.alloc(400))).status).toBe(200);
});

test("untrusted clients' unfinished bodies replace each other, and neither a user's nor a small one of another site", async () => {
  const post = serverWith(100_000, 200_000, true);
  const [user, visitor] = [post(userHost), post()];
  user.write(90_000);
  visitor.write(20_000);
  const flood = Array.from({ length: 256 }, (_, index) => post(`2001:db8:0:${index.toString(16)}::1`));
  for (const request of flood) request.write(10_000);
  expect((await post('192.0.2.8').end(Buffer.alloc(50_000))).status).toBe(200);
  const replies = await Promise.all([user, visitor, flood[0], flood[255]].map((request) => request?.end()));
  expect(replies.map((reply) => reply?.status)).toEqual([200, 200, 0, 200]);
});
