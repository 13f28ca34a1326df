import { type ConnectOptions, connect } from '@millrace/client';
import { propagation, SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { committedRecords } from '../../support/connect.js';
import { sharedNode } from '../../support/shared-nodes.js';
import { startTracing } from '../../support/tracing.js';

let gateway: string;

beforeAll(async () => {
  ({ gateway } = await sharedNode());
});

async function connected(options?: ConnectOptions) {
  const client = await connect(gateway, options);
  onTestFinished(() => client.destroy());
  return client;
}

const traceId = '0af7651916cd43dd8448eb211c80319c';
const foreign = { traceparent: `00-${traceId}-b7ad6b7169203331-01`, tracestate: 'vendor=1' };

test('one trace leads from a producer through a group, a transaction and a queue to a loop', async () => {
  const { inSpan, named, expectChain } = startTracing();
  const client = await connected({ clientId: 'shop' });
  for (const topic of ['a', 'b', 'c']) await client.admin.createTopic(topic);
  const [producer, transactional] = [client.producer(), client.producer({ transactionalId: 't' })];
  await inSpan('checkout', () => producer.send({ topic: 'a', value: '1' }));
  void client
    .consumer({ group: 'g', topics: ['a'], from: 'beginning' })
    .run({ eachMessage: ({ value }) => transactional.transaction((tx) => tx.write({ topic: 'b', value })) });
  void client
    .queue({ group: 'q', topics: ['b'], from: 'beginning' })
    .run({ eachMessage: ({ value }) => producer.write({ topic: 'c', value }) });
  for await (const record of client.consumer({ topics: ['c'], from: 'beginning' })) {
    await client.traceRecord(record, () => inSpan('ship', () => undefined));
    break;
  }
  const sent = 'checkout > send a > process a > send b > process b > send c';
  await expectChain(`${sent} > receive c`);
  await expectChain(`${sent} > process c > ship`);
  const attributes = {
    'messaging.system': 'kafka',
    'messaging.client.id': 'shop',
    'messaging.destination.name': 'a',
    'messaging.destination.partition.id': '0',
    'messaging.kafka.offset': 0,
  };
  expect(named('send a')).toMatchObject([
    { kind: SpanKind.PRODUCER, attributes: { ...attributes, 'messaging.operation.type': 'send' } },
  ]);
  expect(named('process a')).toMatchObject([
    {
      kind: SpanKind.CONSUMER,
      attributes: { ...attributes, 'messaging.consumer.group.name': 'g' },
      links: [{ context: { spanId: named('send a')[0]?.spanContext().spanId } }],
    },
  ]);
  expect(named('receive c')).toMatchObject([{ kind: SpanKind.CLIENT }]);
});

test("a request and its reply are one trace that shows the handler's error, and a server without tracing passes the trace on", async () => {
  const untraced = await connected();
  const { inSpan, named, expectChain } = startTracing();
  const client = await connected();
  const servers = [
    client.serve({ topic: 'ask', group: 'ask', onError: () => undefined }, () => Promise.reject(new RangeError('no'))),
    untraced.serve({ topic: 'plain', group: 'plain' }, () => 'yes'),
  ];
  await Promise.all(servers.map((server) => server.ready()));
  await expect(inSpan('first', () => client.request({ topic: 'ask', value: '' }))).rejects.toThrow('no');
  await inSpan('second', () => client.request({ topic: 'plain', value: '' }));
  await expectChain('first > send ask > process ask > send ask.replies > receive ask.replies');
  await expectChain('second > send plain > receive plain.replies');
  expect(named('process ask')).toMatchObject([{ status: { code: SpanStatusCode.ERROR } }]);
});

test("a record's own trace outranks the active one and keeps its tracestate, and a malformed header is replaced", async () => {
  const { inSpan, named } = startTracing();
  const client = await connected();
  const producer = client.producer();
  await inSpan('relay', () => producer.send({ topic: 'relayed', value: '', headers: { own: 'kept', ...foreign } }));
  await producer.send({ topic: 'relayed', value: '', headers: { traceparent: 'nonsense', tracestate: 'stale=1' } });
  const [first, second] = named('send relayed').map((span) => span.spanContext());
  expect((await committedRecords(client, 'relayed')).map(({ headers }) => headers)).toEqual([
    { own: 'kept', traceparent: `00-${traceId}-${first?.spanId}-01`, tracestate: 'vendor=1' },
    { traceparent: `00-${second?.traceId}-${second?.spanId}-01` },
  ]);
});

test("a record's span has its own baggage, and none of the record that is active around it", async () => {
  startTracing();
  const client = await connected();
  const headers = [{ name: 'baggage', value: Buffer.from('tenant=ann') }];
  const record = { topic: 't', partition: 0, offset: 0, timestamp: 0, key: null, value: null, headers };
  const tenant = () => propagation.getActiveBaggage()?.getEntry('tenant')?.value;
  const seen = client.traceRecord(record, () => [tenant(), client.traceRecord({ ...record, headers: [] }, tenant)]);
  expect(seen).toEqual(['ann', undefined]);
});

test('a failed send or write ends its span with the error, and flush still reports the write', async () => {
  const { named } = startTracing();
  const client = await connected();
  await client.admin.createTopic('small', { configs: { 'max.message.bytes': '1000' } });
  const producer = client.producer();
  const record = { topic: 'small', value: 'x'.repeat(2000) };
  await expect(producer.send(record)).rejects.toThrow();
  producer.write(record);
  await expect(producer.flush()).rejects.toThrow();
  await expect(producer.send({ topic: 'small', value: '', partition: 9 })).rejects.toThrow();
  expect(() => producer.write({ topic: 'small', value: '', timestamp: -1 })).toThrow();
  const failed = { status: { code: SpanStatusCode.ERROR }, attributes: { 'error.type': expect.any(String) } };
  expect(named('send small')).toMatchObject([failed, failed, failed, failed]);
});

test('without OpenTelemetry or with tracing off, headers are unchanged, and existing-traces starts no trace', async () => {
  const withoutProvider = await connected();
  const { spans } = startTracing();
  const clients = [withoutProvider, await connected({ tracing: false }), await connected({ tracing: 'existing-traces' })];
  for (const client of clients)
    for (const headers of [{}, foreign]) await client.producer().send({ topic: 'quiet', value: '', headers });
  const stored = (await committedRecords(withoutProvider, 'quiet')).map(({ headers }) => headers);
  const continued = { ...foreign, traceparent: `00-${traceId}-${spans()[0]?.spanContext().spanId}-01` };
  expect(stored).toEqual([{}, foreign, {}, foreign, {}, continued]);
  expect(spans()).toHaveLength(1);
});

test('a trace header on which the propagator throws does not fail its record', async () => {
  startTracing();
  propagation.disable();
  propagation.setGlobalPropagator({
    fields: () => ['trace'],
    inject: () => undefined,
    // Jaeger's propagator decodes its header like this.
    extract: (context, headers, getter) => context.setValue(Symbol(), decodeURIComponent(`${getter.get(headers, 'trace')}`)),
  });
  const [writer, client] = [await connected({ tracing: false }), await connected()];
  await writer.producer().send({ topic: 'malformed-header', value: '1', headers: { trace: '%' } });
  const consumer = client.consumer({ group: 'malformed-header', topics: ['malformed-header'], from: 'beginning' });
  await expect(consumer.run({ eachMessage: () => void consumer.close() })).resolves.toBeUndefined();
});
