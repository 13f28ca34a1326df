import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { apis } from '@millrace/protocol/kafka/apis';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Attacker } from '../../../bench/load/hostile/attacker.js';
import type { Scene } from '../../../bench/load/hostile/inflate.js';
import * as hostile from '../../../bench/load/hostile/requests.js';
import { defaultSettings } from '../../support/gateway/settings.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { onPath } from '../../support/request-path.js';
import { aclOf } from '../../support/security/kafka-acls.js';
import { connectAs, password, startSecuredNode } from '../../support/security/secured-node.js';
import { authorization, rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

interface Campaign {
  readonly elementsMax: number;
  /**
   * If set, each client sends every request, and each Kafka request in its oldest version too. Otherwise only the user sends
   * every request, and each other client sends an eighth of them.
   */
  readonly isComplete: boolean;
}

const memoryMib = 256;
/** docs/SECURITY.md states this bound. */
const residentMibMax = (shardsCount: number) => memoryMib + 90 + 128 * shardsCount;
const shardsCount = 2;
const partitionsCount = 200;
const admin = userAuth('admin');
const codec = { apis, encodeRequest };
const clientMessage = hostile.loadClientMessage(fileURLToPath(new URL('../../../proto', import.meta.url)));
const turnMeter = new URL('../../support/security/turn-meter.mjs', import.meta.url);
/**
 * The bytes that a thread may allocate in one turn, for each element of the largest request. Decoding is one step, and takes up
 * to
 * 350. A handler that does much more for each element must yield (packages/common/src/stepwise.ts). The topics of a subscription
 *      are also
 * authorized in one step.
 */
const turnSizePerElementMax = (name: string) => (/subscribedTopicNames|^join\w+ \w+ \.topics/.test(name) ? 1500 : 450);
const clientNames = ['a user', 'an empty token', 'an anonymous client'] as const;

describe('on the slow path', () => testInflatedRequests({ elementsMax: 1500, isComplete: false }));
describe('with the default limit', () =>
  testInflatedRequests({ elementsMax: defaultSettings.requests.elementsMax, isComplete: true }));

/**
 * Defines tests that send each Kafka, WebSocket and REST request with oversized lists and strings. They check that the node's
 * response size, work and memory stay within their limits.
 */
function testInflatedRequests({ elementsMax, isComplete }: Campaign): void {
  let node: RunningNode;
  let scene: Scene;

  beforeAll(async () => {
    const options = [
      ...['--shards', `${shardsCount}`, '--memory', `${memoryMib}MiB`, '--request-elements-max', `${elementsMax}`],
      // Otherwise most of these requests would be rejected or throttled before they reach a handler.
      ...['--quota-request-element-rate', '1000000000'],
      ...['--auto-create-topics-enable', 'false'],
      ...['--group-initial-rebalance-delay-ms', '0', '--offsets-topic-num-partitions', '2'],
    ];
    // The fast path's limit is fixed at the default, so a lower one is tested on the slow path.
    node = await startSecuredNode(
      options,
      undefined,
      isComplete ? { NODE_OPTIONS: `--import ${turnMeter}` } : onPath('slow').env,
    );
    const topic = 'app-wide';
    await rest(node.url, admin, 'POST /api/v1/topics', { name: topic, partitions: partitionsCount });
    const records = Array.from({ length: partitionsCount }, (_, partition) => ({ partition, value: 'x'.repeat(2000) }));
    expect((await rest(node.url, admin, `POST /api/v1/topics/${topic}/records`, { records })).status).toBe(200);
    const prefixed = { patternType: 'prefixed' } as const;
    const onTopics = ['read', 'write', 'create', 'describe-configs', 'alter-configs'] as const;
    const acls = [
      ...onTopics.map((operation) => aclOf('topic', 'app-', operation, prefixed)),
      aclOf('group', 'app-', 'all', prefixed),
      aclOf('transactional-id', 'app-', 'all', prefixed),
      aclOf('topic', topic, 'read', { principal: 'User:ANONYMOUS' }),
    ];
    expect((await rest(node.url, admin, 'POST /api/v1/acls', { acls })).status).toBeLessThan(300);
    const client = await connectAs(node.kafka, 'admin');
    const { topics } = await client.request(metadata, 12, { topics: [{ name: topic }] });
    client.close();
    scene = { topic, topicId: topics[0]?.topicId ?? '', prefix: 'app-', elementsMax };
  });
  afterAll(() => node.kill('SIGKILL'));

  async function attackerFor(client: (typeof clientNames)[number]): Promise<Attacker> {
    // Each test needs a new token, because all of them together can take longer than a token is valid.
    const token = await tokenFor(node.url, admin, { scope: [], allowKafka: true });
    const credentials = { 'a user': { username: 'alice', password }, 'an empty token': token, 'an anonymous client': undefined }[
      client
    ];
    const kafka = node.listeners[credentials === undefined ? 1 : 0]?.replace(/^\w+:\/\//, '') ?? '';
    return new Attacker({ kafka, url: node.url }, credentials, codec, clientMessage);
  }

  async function requestsOf(protocol: hostile.HostileRequest['protocol']): Promise<readonly hostile.HostileRequest[]> {
    if (protocol === 'websocket') return hostile.webSocketRequests(clientMessage, scene);
    if (protocol === 'http')
      return hostile.httpRequests((await rest(node.url, admin, 'GET /openapi.json')).body as hostile.OpenApi, scene);
    return (isComplete ? (['newest', 'oldest'] as const) : (['newest'] as const)).flatMap((end) =>
      hostile.kafkaRequests(codec, scene, end),
    );
  }

  async function countedWork() {
    const metrics = await metricsOf(node.url, authorization(admin));
    const total = (name: string, label?: string) => totalOf(`millrace_gateway_${name}_total`, metrics, label);
    return {
      elements: total('request_elements'),
      denials: total('authorization_denials'),
      tooLarge: total('requests_limited', 'too-large'),
      exceptions: total('requests_limited', 'exception'),
    };
  }

  /** Returns the requests that cost too much. */
  async function attack(attacker: Attacker, requests: readonly hostile.HostileRequest[]): Promise<readonly string[]> {
    const problems: string[] = [];
    for (const request of requests) {
      const { protocol, name, inflation } = request;
      const encoded = request.encode();
      const isLarge = inflation !== 'long' && encoded.bytes.length > elementsMax / 2;
      const before = isLarge && isComplete ? await countedWork() : undefined;
      const logStart = node.log.length;
      const outcome = await attacker.send(protocol, encoded);
      // A response may describe the node and the topic once, and say a little about each element.
      // The OpenAPI document is larger, but it is encoded only once and does not depend on the request.
      const responseSizeMax =
        (name.startsWith('GET /openapi.json') ? 300_000 : 200_000) + (isLarge ? 512 * elementsMax : 4 * encoded.bytes.length);
      if (outcome !== 'closed' && outcome > responseSizeMax) problems.push(`${name}: a response of ${outcome} bytes`);
      if (inflation === 'huge' && outcome !== 'closed' && outcome > 1000 && !name.includes('Types'))
        problems.push(`${name}: served with ${outcome} bytes`);
      if (before === undefined) continue;
      const { elements, denials } = await countedWork();
      if (elements - before.elements > elementsMax + 1100)
        problems.push(`${name}: ${elements - before.elements} elements decoded`);
      if (denials - before.denials > 2 * elementsMax) problems.push(`${name}: ${denials - before.denials} denials`);
      const turnSizes = node.log.slice(logStart).map((line) => Number(/"allocatedInTurn":(\d+)/.exec(line)?.[1] ?? 0));
      const turnSize = Math.max(0, ...turnSizes);
      if (turnSize > turnSizePerElementMax(name) * elementsMax) problems.push(`${name}: ${turnSize} bytes allocated in one turn`);
    }
    return problems;
  }

  // The run on uWebSockets.js repeats only the requests that it serves.
  const protocols =
    process.env['MILLRACE_HTTP_SERVER'] === 'library' ? (['http'] as const) : (['kafka', 'websocket', 'http'] as const);
  const cases = protocols.flatMap((protocol) => clientNames.map((client) => [protocol, client] as const));
  test.each(cases)(
    'no inflated %s request of %s costs more than the limits allow',
    { timeout: 900_000 },
    async (protocol, client) => {
      const share = clientNames.indexOf(client);
      const requests = (await requestsOf(protocol)).filter((_, index) => isComplete || share === 0 || index % 8 === share);
      const attacker = await attackerFor(client);
      const before = await countedWork();
      expect(await attack(attacker, requests)).toEqual([]);
      attacker.close();
      const after = await countedWork();
      expect(node.log.filter((line) => line.includes('exception'))).toEqual([]);
      expect(after.exceptions).toBe(0);
      expect(node.log.some((line) => line.includes('allocatedInTurn'))).toBe(isComplete);
      // Most huge bodies exceed the limit on bytes first.
      if (protocol !== 'http') expect(after.tooLarge).toBeGreaterThan(before.tooLarge);
      expect(after.elements - before.elements).toBeGreaterThan(elementsMax);
      expect(after.elements - before.elements).toBeLessThan(requests.length * (elementsMax + 1000));
      const peakKib = Number(/VmHWM:\s(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, 'utf8').replaceAll(' ', ''))?.[1]);
      expect(peakKib / 1024).toBeLessThan(residentMibMax(shardsCount));
    },
  );
}
