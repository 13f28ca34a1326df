import { adminOperations } from '@millrace/protocol/admin/operations/index';
import type { Acl } from '@millrace/protocol/security/acl';
import { beforeAll, expect, test } from 'vitest';
import { requestNames } from '../../../ts/gateway/websocket/messages/access-rules.js';
import { adminResponseOf } from '../../support/gateway/admin-message.js';
import type { Client } from '../../support/gateway/client.js';
import type { KafkaSocket } from '../../support/kafka/socket.js';
import type { RunningNode } from '../../support/node-process.mjs';
import {
  aclOf,
  currentRowsScope,
  keyLimitedScope,
  readNeedOf,
  recordsNeedOf,
  setAcls,
  stateConfigs,
} from '../../support/security/kafka-acls.js';
import type { Resources } from '../../support/security/kafka-cases.js';
import { createResources } from '../../support/security/kafka-resources.js';
import { connectAs, startSecuredNode } from '../../support/security/secured-node.js';
import { firstSchema, httpCases, publicRoutes, type WebCase, webSocketCases } from '../../support/security/web-cases.js';
import { errorNamesIn, logIn, rest, type StaticAuth, tokenFor, userAuth } from '../../support/security/web-clients.js';

// Sends every WebSocket request and calls every HTTP route as an anonymous, an unauthorized and an authorized client.

interface Sender {
  readonly auth: StaticAuth | undefined;
  readonly socket: Client;
}

const titleOf = ({ request }: WebCase) =>
  typeof request === 'string' ? request : (('admin' in request ? request.admin?.operation : Object.keys(request)[0]) ?? '');
const denialsIn = (response: unknown) => errorNamesIn(response).filter((name) => name.endsWith('-authorization-failed'));

function expectDenied(each: WebCase, need: Acl, response: unknown): void {
  const label = `${titleOf(each)} without ${need.operation} on ${need.resourceType}`;
  const isFiltered = each.lists !== undefined && need === each.needs.at(-1);
  expect(denialsIn(response), label).toEqual(isFiltered ? [] : [`${need.resourceType}-authorization-failed`]);
  if (each.lists !== undefined) expect(JSON.stringify(response), label).not.toContain(each.lists);
}

/** Defines the tests, for a node that is started with these options. */
export function testWebMatrix(options: readonly string[]): void {
  let node: RunningNode;
  let admin: KafkaSocket;
  let adminToken: StaticAuth;
  let alice: Sender;
  let resources: readonly Resources[];
  let cases: readonly WebCase[];

  const senderWith = async (auth?: StaticAuth): Promise<Sender> => ({ auth, socket: await logIn(node.gateway, auth) });
  const send = ({ auth, socket }: Sender, { request, json }: WebCase): Promise<unknown> =>
    typeof request === 'string' ? rest(node.url, auth, request, json) : socket.request(request).then(adminResponseOf);

  beforeAll(async () => {
    node = await startSecuredNode([
      ...options,
      '--offsets-topic-num-partitions',
      '2',
      '--transaction-state-log-num-partitions',
      '2',
    ]);
    admin = await connectAs(node.kafka, 'admin');
    adminToken = await tokenFor(node.url, userAuth('admin'));
    alice = await senderWith(await tokenFor(node.url, userAuth('alice')));
    resources = await Promise.all(['ws-', 'http-'].map((prefix) => createResources(admin, prefix)));
    await rest(node.url, adminToken, `POST /registry/subjects/${resources[1]?.topic.name}-value/versions`, firstSchema);
    cases = resources.flatMap((each, index) => (index === 0 ? webSocketCases(each) : httpCases(each)));
  });

  /** Everything that a request of the cases could change, as the super user sees it. */
  function state(): Promise<readonly unknown[]> {
    const own = resources.flatMap(({ topic, group }) => [`topics/${topic.name}`, `groups/${group}`]);
    const paths = ['topics', 'groups', 'transactions?idle=true', 'node/log-level', 'users', ...own];
    const registry = ['/registry/schemas', '/registry/config'];
    const all = [...paths.map((path) => `/api/v1/${path}`), ...registry];
    return Promise.all(all.map((path) => rest(node.url, adminToken, `GET ${path}`)));
  }

  test('every WebSocket request and every HTTP route has a case', async () => {
    const titles = cases.map(titleOf);
    // Credit has no response, and concerns only a subscription that was authorized.
    const names = requestNames.flatMap((name) => (name === 'admin' ? Object.keys(adminOperations) : name));
    expect(names.filter((name) => !titles.includes(name))).toEqual(['credit']);
    const { paths } = (await rest(node.url, undefined, 'GET /openapi.json')).body as { paths: Record<string, object> };
    const routes = Object.entries(paths).flatMap(([path, item]) =>
      Object.keys(item).map((method) => `${method.toUpperCase()} ${path}`),
    );
    const hasCase = (route: string) =>
      titles.some((title) => new RegExp(`^${route.replace(/{\w+}/g, '[^/]+')}(\\?|$)`).test(title));
    expect(routes.length).toBeGreaterThan(20);
    expect(routes.filter((route) => !hasCase(route))).toEqual([]);
  });

  test('while no ACL allows anonymous clients anything, they are told to log in', async () => {
    const anonymous = await senderWith();
    expect(anonymous.socket.closed).toEqual({ code: 4115, reason: 'authentication-failed' });
    for (const each of cases.filter(({ request }) => typeof request === 'string'))
      expect(await send(anonymous, each), titleOf(each)).toMatchObject({
        status: publicRoutes.includes(titleOf(each)) ? 200 : 401,
      });
  });

  test('an anonymous client, a user and a super user with a narrow token are denied what they have no permission for', async () => {
    const before = await state();
    const unrelated = ['User:*', 'User:ANONYMOUS'].map((principal) => aclOf('group', 'unrelated', 'read', { principal }));
    const types = ['topic', 'group', 'transactional-id', 'cluster'] as const;
    // These apply to another user, and to Alice from another host.
    const others = [{ principal: 'User:bob' }, { host: '192.0.2.1' }].flatMap((other) =>
      types.map((type) => aclOf(type, type === 'cluster' ? 'kafka-cluster' : '*', 'all', other)),
    );
    await setAcls(admin, [...unrelated, ...others]);
    const scope = [{ resourceType: 'group', patternType: 'literal', resourceName: 'unrelated', operation: 'read' }];
    const senders = [alice, await senderWith(), await senderWith(await tokenFor(node.url, adminToken, { scope }))];
    for (const each of cases) {
      const [need] = each.needs;
      if (need !== undefined) for (const sender of senders) expectDenied(each, need, await send(sender, each));
    }
    expect(await state()).toEqual(before);
  });

  test('a client that lacks one of the permissions of a request is denied and changes nothing', async () => {
    const before = await state();
    for (const each of cases) {
      for (const need of each.needs) {
        // Every other operation on the resource is allowed, so a check of the wrong one fails the test.
        const allowed = each.needs.map((acl): Acl => ({ ...acl, operation: 'all' }));
        const denied: Acl[] = [{ ...need, permission: 'deny' }];
        // This would also allow aborting a hanging transaction.
        if (need.resourceType === 'cluster') denied.push({ ...need, operation: 'cluster-action', permission: 'deny' });
        await setAcls(admin, [...allowed, ...denied]);
        expectDenied(each, need, await send(alice, each));
      }
    }
    expect(await state()).toEqual(before);
  });

  test("a super user's token that is limited to a key is denied every request for other records, and changes nothing", async () => {
    // Any permitted read by key turns the key index on, which the topic's description shows.
    for (const { topic } of resources) await rest(node.url, adminToken, `GET /api/v1/topics/${topic.name}/latest?key=none`);
    const before = await state();
    const sender = await senderWith(await tokenFor(node.url, adminToken, { subject: 'ann', scope: keyLimitedScope }));
    // A write to a missing topic creates it before its keys are checked, because this token may create topics.
    for (const each of cases.filter(({ needs }) => !needs.some(({ operation }) => operation === 'create'))) {
      const need = recordsNeedOf(each.needs);
      if (need === undefined) continue;
      const response = await send(sender, each);
      // visitor-tokens.long.test.ts checks the records that these get.
      if (each.isNarrowedToKeys) expect(errorNamesIn(response), titleOf(each)).toEqual([]);
      else expectDenied(each, need, response);
    }
    expect(await state()).toEqual(before);
  });

  test('on a state topic, a visitor is denied every read except those of current rows, unless its token grants the past', async () => {
    const own = await createResources(admin, 'state-');
    const { name } = own.topic;
    await rest(node.url, adminToken, `PATCH /api/v1/topics/${name}/configs`, { set: stateConfigs });
    const visitorWith = async (fields: object) =>
      senderWith(await tokenFor(node.url, adminToken, { subject: 'ann', scope: currentRowsScope, ...fields }));
    const [visitor, historian] = [await visitorWith({}), await visitorWith({ historyTopics: [name] })];
    for (const each of [...webSocketCases(own), ...httpCases(own)]) {
      const need = readNeedOf(each.needs);
      // No visitor may see scheduled jobs.
      if (need === undefined || /schedule/i.test(titleOf(each))) continue;
      const response = await send(visitor, each);
      if (/^(openTable|listRows|getRecord|writeRecord)$|\/latest\?|\/rows$/.test(titleOf(each)))
        expect(denialsIn(response)).toEqual([]);
      else expectDenied(each, need, response);
      expect(denialsIn(await send(historian, each)), titleOf(each)).toEqual([]);
    }
  });

  test('a client with exactly the permissions of a request is served', async () => {
    const before = await state();
    // Listing connections takes a second. Revoking tokens would end this test's logins, so administration.test.ts does that.
    const skipped = ['GET /api/v1/connections', 'listConnections', 'revokeTokens', 'DELETE /api/v1/tokens'];
    for (const each of cases.filter((candidate) => !skipped.includes(titleOf(candidate)))) {
      await setAcls(admin, each.needs);
      const response = await send(alice, each);
      expect(denialsIn(response), titleOf(each)).toEqual(each.isForSuperUsers ? ['topic-authorization-failed'] : []);
      if (typeof each.request === 'string') expect(response, titleOf(each)).not.toMatchObject({ status: 401 });
      if (each.lists !== undefined) expect(JSON.stringify(response), titleOf(each)).toContain(each.lists);
    }
    expect(await state()).not.toEqual(before);
  });
}
