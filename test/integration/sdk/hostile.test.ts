import type { TransportEvents } from '@millrace/client/internal/core/connection/transport';
import { MillraceError } from '@millrace/client/internal/core/errors';
import type { ServerMessage, SubscriptionEvent } from '@millrace/protocol/proto/generated/messages';
import { type Draft, encodeServerMessage } from '@millrace/protocol/proto/messages';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { connectToModel } from './model-client.js';
import { ModelServer } from './model-server.js';

// Feeds the client arbitrary server messages. None may cause an uncaught exception, and every error that the application
// sees must be a `MillraceError`.

const topicIdBytes = fc.constantFrom(
  ...[1, 2].map((last) => Uint8Array.from({ length: 16 }, (_, index) => (index === 15 ? last : 0))),
  new Uint8Array(0),
);
const small = fc.nat(5);
const batches = fc.uint8Array({ maxLength: 200 });
const event: fc.Arbitrary<Draft<SubscriptionEvent>> = fc
  .tuple(small, topicIdBytes, small, fc.nat(5), fc.nat(300), fc.nat(300), topicIdBytes)
  .map(([subscriptionId, topicId, partition, variant, requestedOffset, offset, newTopicId]) => {
    const base = { subscriptionId, topicId, partition };
    const variants: readonly Draft<SubscriptionEvent>[] = [
      { ...base, offsetOutOfRange: { requestedOffset, offset } },
      { ...base, truncated: { requestedOffset, offset } },
      { ...base, recreated: { newTopicId, offset } },
      { ...base, added: { offset } },
      { ...base, failed: { error: { code: offset, retry: partition, text: '' } } },
      base,
    ];
    return variants[variant] ?? base;
  });
const push = fc.record({ topicId: topicIdBytes, partition: small, baseOffset: fc.nat(99), nextOffset: fc.nat(99), batches });
const message: fc.Arbitrary<Draft<ServerMessage>> = fc.oneof(
  push.map((one) => ({ push: one })),
  event.map((one) => ({ event: one })),
  fc.nat(60).map((code) => ({ error: { code, retry: code % 5 } })),
  fc.constant({ goodbye: { reason: 'x', reconnectAfterMs: 1 } }),
  fc
    .tuple(small, small)
    .map(([requestId, count]) => ({ requestId, produce: { results: Array.from({ length: count }, () => ({})) } })),
  small.map((requestId) => ({ requestId, subscribe: { subscriptionId: 9, partitions: [{ partition: 77 }] } })),
);
const bytes = fc.oneof(message.map(encodeServerMessage), fc.uint8Array({ maxLength: 60 }));

test('no server message causes an uncaught exception or a foreign error type', async () => {
  const property = fc.property(fc.array(bytes, { maxLength: 12 }), async (messages) => {
    const server = new ModelServer();
    server.create('t', 2);
    const dialed: TransportEvents[] = [];
    const { dial } = server;
    const { client } = await connectToModel(
      Object.assign(Object.create(server), {
        dial: (url: string, events: TransportEvents) => {
          dialed.push(events);
          return dial(url, events);
        },
      }) as ModelServer,
    );
    const consumer = client.consumer({ topics: ['t'], from: 'beginning' });
    const reading = (async () => {
      for await (const _record of consumer);
    })().catch((error: unknown) => error);
    const producer = client.producer();
    const sending = producer.send({ topic: 't', value: 'x' }).catch((error: unknown) => error);
    await consumer.ready();
    for (const one of messages) {
      dialed.at(-1)?.onMessage(one);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await consumer.close();
    await client.destroy();
    for (const outcome of [await reading, await sending]) {
      if (outcome instanceof Error) expect(outcome).toBeInstanceOf(MillraceError);
    }
  });
  await fc.assert(property, { numRuns: 150 });
});
