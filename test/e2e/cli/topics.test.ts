import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, linesOf } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

let cli: ReturnType<typeof commandsAt>;

beforeAll(async () => {
  const node = await startNode(await newDirectory());
  cli = commandsAt(node.gateway, [], runInProcess);
});

async function describeTopic(name: string) {
  return JSON.parse(await cli.out(['topic', 'describe', name, '--json']));
}

test('creates, lists, describes, alters and deletes a topic', async () => {
  const created = await cli.out(['topic', 'create', 'orders', '--partitions', '3', '--config', 'retention.ms=86400000']);
  expect(created).toBe('created orders: 3 partitions, replication factor 1, durability fsync\n');

  const rows = linesOf(await cli.out(['topic', 'list']));
  expect(rows[0]).toMatch(/^topic +partitions +replicas +durability +health +kind$/);
  expect(rows.slice(1).map((row) => row.split(/ +/))).toEqual([['orders', '3', '1', 'fsync', 'healthy', 'events']]);

  const topic = await describeTopic('orders');
  expect(topic).toMatchObject({ name: 'orders', durability: 'fsync' });
  expect(topic.partitions.map(({ partition }: { partition: number }) => partition)).toEqual([0, 1, 2]);
  expect(topic.partitions[0]).toMatchObject({
    leaderId: 1,
    replicas: [1],
    inSyncReplicas: [1],
    logStartOffset: 0,
    lastStableOffset: 0,
    highWatermark: 0,
  });
  expect(topic.configs).toContainEqual(expect.objectContaining({ name: 'retention.ms', value: '86400000', source: 'topic' }));

  const page = await cli.out(['topic', 'describe', 'orders']);
  expect(page).toContain(`topic orders, id ${topic.topicId}, durability fsync`);
  expect(page).toMatch(/partition +leader +epoch +replicas +isr +log start +high watermark +last stable +segments +size/);
  expect(page).toMatch(/retention\.ms +86400000 +topic/);
  expect(page).not.toContain('segment.bytes');
  expect(await cli.out(['topic', 'describe', 'orders', '--all'])).toContain('segment.bytes');

  const change = ['--config', 'durability=buffered', '--delete-config', 'retention.ms', '--partitions', '5'];
  expect(await cli.out(['topic', 'alter', 'orders', ...change])).toBe('altered orders: durability, retention.ms, 5 partitions\n');
  const altered = await describeTopic('orders');
  expect([altered.durability, altered.partitions.length, altered.topicId]).toEqual(['buffered', 5, topic.topicId]);
  expect(altered.configs).toContainEqual(
    expect.objectContaining({ name: 'retention.ms', value: '604800000', source: 'default' }),
  );

  expect(await cli.out(['topic', 'delete', 'orders'])).toBe('deleted orders\n');
  expect(JSON.parse(await cli.out(['topic', 'list', '--json']))).toEqual([]);
});

test('creates a topic of a kind, and adds partitions to a compacted one only with --force', async () => {
  expect(await cli.out(['topic', 'create', 'stock', '--kind', 'state'])).toMatch(/, kind state\n$/);
  expect(await cli.out(['topic', 'describe', 'stock'])).toMatch(/, kind state\n.*key\.partitioner +murmur2/s);
  await cli.out(['topic', 'create', 'rows', '-p', '1', '-c', 'cleanup.policy=compact']);
  expect((await cli.run(['topic', 'alter', 'rows', '-p', '2'])).stderr).toMatch(/deleted key can come back.*--force/);
  expect(await cli.out(['topic', 'alter', 'rows', '-p', '2', '--force'])).toBe('altered rows: 2 partitions\n');
  for (const name of ['stock', 'rows']) await cli.out(['topic', 'delete', name]);
});

test('--tsv prints tab-separated rows without a header, with sizes in bytes', async () => {
  await cli.out(['topic', 'create', 'plain', '--partitions', '2']);
  expect(linesOf(await cli.out(['topic', 'list', '--tsv']))).toEqual(['plain\t2\t1\tfsync\thealthy\tevents']);
  const rows = linesOf(await cli.out(['topic', 'describe', 'plain', '--tsv'])).map((line) => line.split('\t'));
  expect(rows.map((row) => [row[0], row.length, row.at(-1)])).toEqual([
    ['0', 10, '0'],
    ['1', 10, '0'],
  ]);
  const [node = ''] = linesOf(await cli.out(['cluster', 'status', '--tsv']));
  expect(node.split('\t')).toMatchObject([
    '1',
    expect.stringContaining(':'),
    expect.stringContaining(':'),
    'controller',
    'ready',
    expect.any(String),
    '0',
    expect.stringMatching(/^\d+$/),
    ...['active', '0', '2', '2', '', ''],
  ]);
  expect(await cli.run(['topic', 'list', '--tsv', '--json'])).toMatchObject({ status: 2, stdout: '' });
  await cli.out(['topic', 'delete', 'plain']);
});

test('create --json and list --json describe a topic identically', async () => {
  const created = JSON.parse(await cli.out(['topic', 'create', 'alike', '--partitions', '2', '--json']));
  expect(created).toMatchObject({ name: 'alike', durability: 'fsync' });
  expect(JSON.parse(await cli.out(['topic', 'list', '--json']))).toContainEqual(created);
});

/** Topics created once and shared by all rejection cases. */
let topicsCreated: Promise<unknown> | undefined;

test.each([
  ['an existing topic', ['topic', 'create', 'taken'], 1, "Topic 'taken' already exists; inspect it with millrace topic describe"],
  [
    'a name that collides with an existing topic',
    ['topic', 'create', 'al_most.like'],
    2,
    'collides with existing topic: al.most_like',
  ],
  [
    'an offset out of range',
    ['consume', 'taken', '--from', '7', '--partition', '0'],
    1,
    'see the valid offsets with millrace topic describe',
  ],
  ['an invalid name', ['topic', 'create', 'no blanks'], 2, 'ASCII alphanumerics'],
  ['an unknown setting', ['topic', 'create', 'x', '--config', 'retention.mss=1'], 2, 'did you mean retention.ms?'],
  ['a setting without a value', ['topic', 'create', 'x', '--config', 'retention.ms'], 2, '--config must be name=value'],
  ['a duplicate setting', ['topic', 'create', 'x', '--config', 'a=1', '--config', 'a=2'], 2, 'sets a more than once'],
  [
    'a replication factor above the node count',
    ['topic', 'create', 'x', '--replication-factor', '3'],
    2,
    'list the available nodes with millrace cluster status',
  ],
  ['a lower partition count', ['topic', 'alter', 'taken', '--partitions', '1'], 2, 'can only be increased'],
  ['an alter without changes', ['topic', 'alter', 'taken'], 2, 'nothing to change'],
  ['a missing name', ['topic', 'describe'], 2, 'missing argument NAME'],
  ['an unknown subcommand', ['topic', 'lst'], 2, 'did you mean topic list?'],
  ['describing a missing topic', ['topic', 'describe', 'takn'], 1, "topic 'takn' does not exist; did you mean taken?"],
  ['deleting a missing topic', ['topic', 'delete', 'gone'], 1, 'create it with millrace topic create gone'],
  ['altering a missing topic', ['topic', 'alter', 'gone', '--delete-config', 'retention.ms'], 1, "topic 'gone' does not exist"],
])('rejects %s with advice', async (_, args, status, text) => {
  topicsCreated ??= Promise.all([
    cli.run(['topic', 'create', 'taken', '--partitions', '2']),
    cli.run(['topic', 'create', 'al.most_like']),
  ]);
  await topicsCreated;
  const result = await cli.run(args);
  expect({ status: result.status, stdout: result.stdout }).toEqual({ status, stdout: '' });
  expect(result.stderr).toContain(text);
});

test('an alter that is partly invalid changes nothing', async () => {
  await cli.out(['topic', 'create', 'half', '--partitions', '2']);
  const result = await cli.run(['topic', 'alter', 'half', '--partitions', '1', '--config', 'durability=buffered']);
  expect(result.status).toBe(2);
  expect((await describeTopic('half')).durability).toBe('fsync');
});

test('cluster status describes the cluster and the responding node', async () => {
  const status = JSON.parse(await cli.out(['cluster', 'status', '--json']));
  expect(status).toMatchObject({ controllerId: 1, node: { nodeId: 1, isReady: true } });
  const page = await cli.out(['cluster', 'status']);
  expect(page).toContain(`cluster ${status.clusterId}:`);
  expect(page).toMatch(/node 1 +ready/);
});
