// Restricted users and visitors read and write, while an administrator changes ACLs, passwords, rule sets and quotas, and revokes
// tokens. Some sessions use a credential from long ago. The checks are:
//
// 1. A login, a read or a write succeeds only if a policy allowed it that the node may have had at that time (access-policy.ts).
//    That includes a write that is in the log although its client got no response.
// 2. It is denied only if such a policy did not allow it.
// 3. A visitor with a token function is served through all changes, and so is every kind of session in the end.
// 4. A producer writes no more through one node than its quota allows.

import { setTimeout as sleep } from 'node:timers/promises';
import { connect, MillraceError, text } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { Random } from '../fault/crash/kill/random.mjs';
import { Administrator, emptyPolicy, metered, providerToken, topic } from './access-admin.js';
import { type Policy, PolicyHistory, type TokenHolder, type User } from './access-policy.js';
import {
  type Action,
  type Credential,
  keys,
  newValue,
  Session,
  type Stage,
  useKafka,
  useRest,
  useSdk,
} from './access-sessions.js';
import type { SimulatedNode } from './nodes.js';
import { oneOf } from './plan.mjs';
import { Progress, patienceMs, type Workload, type WorkloadContext } from './workload.js';

/** The longer lifetime outlasts any run. */
const tokenLifetimesMs = [4000, 3_000_000, 3_000_000, 3_000_000];
/** An idle client may use this much time of its rate at once. */
const burstSeconds = 10;
const meteredSize = 2000;

const allowsUser =
  (user: User) =>
  ({ acls }: Policy, { operation }: Action) =>
    acls[`${user} ${operation === 'write' ? 'write' : 'read'}`];

const allowsVisitor =
  (subject: string) =>
  ({ rules }: Policy, { operation, key }: Action) =>
    (operation === 'read' || rules?.mayWrite === true) &&
    (key === undefined || key.startsWith(`users/${subject}/`) || (rules?.hasTeams === true && key.startsWith('teams/red/')));

/** Each returns a current credential, or `undefined` if there is none now. */
function credentialSources({ history, nodes, random }: Stage) {
  const passwordOf = (username: User): Credential | undefined => {
    const password = history.latest.passwords[username];
    if (password === undefined) return undefined;
    const isCurrent = ({ passwords }: Policy) => passwords[username] === password;
    const name = `${username} with ${password}`;
    return { name, auth: { username, password }, mayLogIn: isCurrent, mustLogIn: isCurrent, allows: allowsUser(username) };
  };
  /** Describes a token that was issued between `sinceMs` and now. */
  const tokenOf = (holder: TokenHolder, { token, expiresAtMs }: ReturnType<typeof providerToken>, sinceMs: number) => {
    const countIn = ({ revocationsCounts }: Policy) => revocationsCounts[holder];
    const counts = history.possibleSince(sinceMs, nodes).map(countIn);
    // A clock that is ahead takes revocations for expired, and their cutoff rejects the earlier tokens of all subjects.
    const mayBeCutOff = () => holder !== 'ann' && history.hadWrongClockSince(sinceMs, nodes);
    return {
      name: `${holder} with the token from ${Math.round(performance.now())} ms`,
      auth: { token },
      expiresMs: performance.now() + expiresAtMs - Date.now(),
      mayLogIn: (policy: Policy) => countIn(policy) <= Math.max(...counts),
      mustLogIn: (policy: Policy) => counts.every((count) => count === countIn(policy)) && !mayBeCutOff(),
    };
  };
  const issuedByAnn = async (holder: 'ann' | 'vera', limits: object, allows: Credential['allows']) => {
    const [password, node, startedMs] = [history.latest.passwords.ann, oneOf(random, nodes), performance.now()];
    if (password === undefined) return undefined;
    const options = { auth: { username: 'ann', password }, retry: false, requestTimeoutMs: 2000 };
    const issuing = adminClient(node.address('gateway'), options).issueToken({
      ...limits,
      lifetimeMs: oneOf(random, tokenLifetimesMs),
    });
    const issued = await issuing.catch(() => undefined);
    if (issued === undefined || history.hadWrongClockSince(startedMs, [node])) return undefined;
    const token = tokenOf(holder, issued, startedMs);
    // A node that is cut off may know that she was deleted, but not that she was created again.
    return { ...token, mustLogIn: (policy: Policy) => policy.passwords.ann !== undefined && token.mustLogIn(policy), allows };
  };
  const verasKeys = [{ topic, keyPrefixes: ['users/vera/'] }];
  return {
    ann: () => passwordOf('ann'),
    bob: () => passwordOf('bob'),
    "ann's token": () => issuedByAnn('ann', {}, allowsUser('ann')),
    vera: () =>
      issuedByAnn(
        'vera',
        { subject: 'vera', historyTopics: verasKeys, writeTopics: verasKeys },
        (policy, action) => allowsUser('ann')(policy, action) && (action.key?.startsWith('users/vera/') ?? true),
      ),
    pia(): Credential {
      // The token's time is rounded down to a second.
      const token = tokenOf('pia', providerToken('pia', oneOf(random, tokenLifetimesMs)), performance.now() - 1001);
      return {
        ...token,
        mayLogIn: (policy) => policy.rules !== undefined && token.mayLogIn(policy),
        mustLogIn: (policy) => policy.rules !== undefined && !history.latest.hasWrongCutoff && token.mustLogIn(policy),
        allows: allowsVisitor('pia'),
      };
    },
  };
}

/** A visitor that is never revoked keeps a table open. Its tokens are short-lived, and the rules change under it. */
async function keepTable(stage: Stage, progress: Progress): Promise<void> {
  const hasRules = ({ rules }: Policy) => rules !== undefined;
  const credential = { name: 'lea', auth: { token: '' }, mayLogIn: hasRules, mustLogIn: hasRules, allows: allowsVisitor('lea') };
  const session = new Session(stage, 'the SDK', credential, stage.nodes, 0);
  const client = await stage.connect({ auth: { token: () => providerToken('lea', 20_000).token } });
  progress.expect("row in a visitor's table");
  client.table(topic, { valueDeserializer: text.deserialize }).on('change', ({ value }) => {
    session.onRecord(value, 0);
    progress.complete("row in a visitor's table", stage.sent.get(value ?? '')?.sentMs ?? -1);
  });
}

/** Writes through one node as fast as it may. Each node has its own count, which a restart or another quota resets. */
async function exceedQuota({ history, report, counts, isProducing }: Stage, node: SimulatedNode): Promise<void> {
  const options = { auth: metered.auth, directConnections: false, connectTimeoutMs: 3000 };
  const client = await connect(node.address('gateway'), options);
  const producer = client.producer({ deliveryTimeoutMs: 8000, requestTimeoutMs: 4000 });
  /** When each acknowledged record was sent, since the count was last reset. */
  let sentMs: number[] = [];
  try {
    for (
      const [endMs, { process }] = [performance.now() + 20_000, node] as const;
      isProducing() && performance.now() < endMs;
      await sleep(200)
    ) {
      sentMs.push(performance.now());
      await producer.send({ topic: metered.topic, value: new Uint8Array(meteredSize) });
      if (node.process !== process) return;
      const [rate, ...others] = new Set(
        history.possibleSince(sentMs[0] as number, [node]).map((policy) => policy.producerByteRate),
      );
      if (typeof rate !== 'number' || others.length > 0) sentMs = [];
      else counts['writes under a quota'] = (counts['writes under a quota'] ?? 0) + 1;
      for (const [index, sinceMs] of sentMs.entries()) {
        // A request starts once the earlier ones are paid for.
        const [size, seconds] = [(sentMs.length - index - 1) * meteredSize, (performance.now() - sinceMs) / 1000];
        if (size > Number(rate) * (burstSeconds + seconds))
          report.onViolation(
            'quota-exceeded',
            `node ${node.id} took ${size} bytes in ${seconds.toFixed(1)} s, at a quota of ${rate}`,
          );
      }
    }
  } finally {
    void client.close().catch(() => undefined);
  }
}

export async function startAccess(context: WorkloadContext): Promise<Workload> {
  const { plan, nodes, clients, report, isProducing, watch } = context;
  const [random, progress] = [new Random(plan.seed + 4), new Progress()];
  const history = new PolicyHistory(context, emptyPolicy);
  const stage: Stage = { ...context, random, history, sent: new Map(), lastOffsets: [], counts: { 'changes of access': 0 } };
  const administrator = new Administrator(stage, await context.connect({ requestTimeoutMs: 4000 }), history);
  await administrator.setUp();
  /** When the administrator had allowed everything again, at the end of the run. */
  let allowedMs = Number.POSITIVE_INFINITY;

  const administer = async () => {
    for (progress.expect('change of access'); isProducing(); await sleep(random.between(100, 1200))) {
      const startedMs = performance.now();
      await administrator.changeSomething();
      progress.complete('change of access', startedMs);
      stage.counts['changes of access'] = (stage.counts['changes of access'] ?? 0) + 1;
    }
    await administrator.allowAll();
    allowedMs = performance.now();
  };

  const writeTrusted = async () => {
    const producer = clients[0].producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs: 4000 });
    for (; isProducing();)
      for (const key of keys) await producer.send({ topic, key, value: newValue(stage, key) }).then(() => sleep(250));
  };

  const readTrusted = async () => {
    for await (const record of clients[0].consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize })) {
      stage.lastOffsets[record.partition] = record.offset;
      const sent = stage.sent.get(record.value ?? '');
      if (sent === undefined) report.onViolation('invented-record', `${topic} has "${record.value}", which was never sent`);
      else sent.session?.onServed({ operation: 'write', key: sent.key }, sent.sentMs);
    }
  };

  const sources = credentialSources(stage);
  const leaderOf = (partition: number) =>
    nodes.find(({ id }) => id === report.controlPlane.latestImage.byName.get(topic)?.partitions[partition]?.leader);
  const unserved = new Set<string>();
  const runSessions = async (protocol: 'the SDK' | 'Kafka' | 'REST', holders: readonly (keyof typeof sources)[]) => {
    const [name, used] = [`${holders.join(' or ')} over ${protocol}`, [] as Credential[]];
    for (unserved.add(name); unserved.has(name); await sleep(random.between(50, 500))) {
      const isFinal = performance.now() > allowedMs;
      const isOld = used.length > 0 && !isFinal && random.chance(0.5);
      const credential = isOld ? oneOf(random, used) : await sources[oneOf(random, holders)]();
      if (credential === undefined) continue;
      if (!isOld) used.push(credential);
      const partition = random.between(0, 1);
      const node = (protocol === 'Kafka' && leaderOf(partition)) || oneOf(random, nodes);
      const reachable = protocol === 'the SDK' && random.chance(0.3) ? nodes : [node];
      const session = new Session(stage, protocol, credential, reachable, isFinal ? 1000 : random.between(1000, 10_000));
      await { 'the SDK': useSdk, Kafka: useKafka, REST: useRest }[protocol](session, partition);
      if (isFinal && session.wasServed) unserved.delete(name);
    }
  };

  const writeMetered = async () => {
    for (; isProducing(); await sleep(200))
      await exceedQuota(stage, oneOf(random, nodes)).catch((error) => error instanceof MillraceError || Promise.reject(error));
  };

  await keepTable(stage, progress);
  for (const task of [administer, writeTrusted, readTrusted, writeMetered]) watch('access', task());
  watch('access', runSessions('the SDK', ['ann', 'bob', "ann's token"]));
  watch('access', runSessions('the SDK', ['vera']));
  watch('access', runSessions('the SDK', ['pia']));
  watch('access', runSessions('Kafka', ['ann', 'bob']));
  watch('access', runSessions('REST', ['bob', "ann's token", 'vera', 'pia']));
  const findUnfinished = () => (unserved.size === 0 ? undefined : `${[...unserved].join(', and ')} is not served`);
  return { progress, topics: [metered.topic], counts: () => stage.counts, findUnfinished };
}
