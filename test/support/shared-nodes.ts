// Nodes that the test files of one Vitest worker use in turn. The first call starts them, and they run until the worker ends.
// Each later call deletes what the previous caller has created, so tests need no unique names. Metrics, the log, internal topics,
// schemas, group configs, revocations and the epochs of transactional IDs remain. A test that asserts on those, or changes a
// node's settings, starts its own node.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Admin } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { expect } from 'vitest';
import type { ProcessCluster } from './cluster-process.mjs';
import { newLastingDirectory } from './directory.js';
import { eventually, startInRacks } from './kafka/cluster.js';
import { keepNodesIn, type RunningNode, startNode } from './node-process.mjs';
import { password, securedListeners, securityOptions } from './security/secured-node.js';
import { smallInternalTopics } from './transactions.js';
import { onWorkerEnd } from './worker-end.js';

/**
 * Returns the function that hands out one node or cluster. If `clear` resolves with false, a client of the previous caller is
 * still at work, as after a failed test. The nodes are then replaced.
 */
function shared<T>(start: (directory: string) => Promise<T>, clear: (nodes: T) => Promise<boolean>): () => Promise<T> {
  let reusable: T | undefined;
  let stop = () => Promise.resolve();
  onWorkerEnd(() => stop());
  return async () => {
    const previous = reusable;
    // If anything below throws, the next caller gets new nodes.
    reusable = undefined;
    if (previous !== undefined && (await clear(previous))) {
      reusable = previous;
      return previous;
    }
    await stop();
    const directory = await newLastingDirectory();
    const kill = keepNodesIn(directory);
    stop = () => kill().then(() => rmSync(directory, { recursive: true, force: true }));
    reusable = await start(directory);
    return reusable;
  };
}

const topicsOf = async (admin: Admin) => (await admin.listTopics()).filter(({ name }) => !isInternalTopic(name));

/** Aborts the transactions, and deletes the groups and topics. Resolves with false if a group has members. */
async function clearData(admin: Admin): Promise<boolean> {
  await eventually(async () => {
    const open = await admin.listTransactions();
    await Promise.all(open.map(({ transactionalId = '' }) => admin.abortTransaction(transactionalId)));
    expect(open).toEqual([]);
  });
  // This comes second, because a group that has only the offsets of an open transaction ends with it.
  const groups = await admin.listGroups();
  if (groups.some(({ state }) => state !== 'Empty')) return false;
  await Promise.all(groups.map(({ groupId }) => admin.deleteGroup(groupId)));
  await Promise.all((await topicsOf(admin)).map(({ name }) => admin.deleteTopic(name)));
  return true;
}

const nodesByOptions = new Map<string, () => Promise<RunningNode>>();

/** A node without topics, groups or open transactions. Callers with the same `options` get the same node. */
export function sharedNode(options: readonly string[] = []): Promise<RunningNode> {
  const start = (directory: string) => startNode(join(directory, 'data'), [...smallInternalTopics, ...options]);
  return nodesByOptions.getOrInsertComputed(options.join(' '), () => shared(start, ({ url }) => clearData(adminClient(url))))();
}

/** A node as from `startSecuredNode`. It also has no ACLs, quotas or visitor rules, and no users but the initial ones. */
export const sharedSecuredNode = shared<RunningNode>(
  async (directory) =>
    startNode(join(directory, 'data'), [...securedListeners, ...(await securityOptions(directory)), ...smallInternalTopics]),
  async ({ url }) => {
    const admin = adminClient(url, { auth: { username: 'admin', password } });
    for (const acl of await admin.listAcls()) await admin.deleteAcls(acl);
    for (const { name } of await admin.listVisitorRules()) await admin.deleteVisitorRules(name);
    for (const { entity, values } of await admin.listQuotas())
      await admin.setQuotas(entity, Object.fromEntries(Object.keys(values).map((name) => [name, null])));
    for (const { name } of await admin.listUsers()) if (!['admin', 'alice', 'bob'].includes(name)) await admin.deleteUser(name);
    return clearData(admin);
  },
);

export const sharedClusterOptions = [...smallInternalTopics, '--group-share-min-record-lock-duration-ms', '100'];

/**
 * Three nodes without topics, groups or open transactions. A test may kill nodes. The next call restarts them, and waits until
 * all replicas are in sync and the preferred ones lead.
 */
export const sharedCluster = shared<ProcessCluster>(
  (directory) => startInRacks(directory, sharedClusterOptions),
  async (cluster) => {
    const stoppedIds = cluster.nodeIds.filter((nodeId) => !cluster.node(nodeId).isRunning());
    await Promise.all(stoppedIds.map((nodeId) => cluster.start(nodeId)));
    const admin = adminClient(cluster.gateways);
    const onEveryNode = async (check: (each: Admin) => Promise<void>) => {
      for (const gateway of cluster.gateways) await eventually(() => check(adminClient(gateway)));
    };
    await onEveryNode(async (each) => {
      const { nodes, counts } = await each.describeCluster();
      expect(nodes.map(({ state }) => state)).toEqual(['active', 'active', 'active']);
      expect(counts).toMatchObject({ offline: 0, underReplicated: 0 });
      if (counts.notOnPreferredLeader > 0) await each.electLeaders();
      expect(counts.notOnPreferredLeader).toBe(0);
    });
    if (!(await clearData(admin))) return false;
    await onEveryNode(async (each) => expect(await topicsOf(each)).toEqual([]));
    return true;
  },
);
