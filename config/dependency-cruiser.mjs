// Import rules for the TypeScript code. Type imports count like value imports, so a type that two parts of the node share
// belongs in ts/model, and one that the node shares with its clients in packages/protocol.

const [common, protocol, client, connect] = ['common', 'protocol', 'client', 'connect'].map((name) => `packages/${name}`);
const [ring, peer] = ['ts/rpc/ring', 'ts/rpc/peer'];
/** The files directly in ts/rpc. */
const rpc = 'ts/rpc(?=/[^/]+$)';
/** Declares the type `ClusterCommands`, which is derived from the controller's commands. */
const clusterCommands = 'ts/cluster/node(?=/admin-commands\\.ts$)';
const coordinators = ['ts/coordinator/log', 'ts/coordinator/groups', 'ts/coordinator/transactions'];
/** What every part of the node may import. */
const base = [common, protocol, 'ts/model'];
/** The files directly in ts/services, which every service builds on. */
const serviceHost = 'ts/services(?=/[^/]+$)';

const core = `${client}/src/core`;
const coreFolders = (/** @type {string[]} */ ...names) => names.map((name) => `${core}/${name}`);
/** The files directly in the SDK's core that define or use a client's `Context`. */
const contextFiles = 'context|changes|drain|missing-topics|topic-creation';
/** The files directly in the SDK's core that are above all its folders. */
const topFiles = 'admin|client|index|stored-batches';
/** The layers of the SDK's core, lowest first. The first has all other files directly in it, except tests. */
const coreLayers = [
  [`${core}(?=/[^/.]+\\.ts$)(?!/(${contextFiles}|${topFiles})\\.ts$)`],
  coreFolders('compression', 'connection'),
  [`${core}(?=/(${contextFiles})\\.ts$)`, ...coreFolders('direct')],
  coreFolders('consumer'),
  coreFolders('group', 'state', 'table'),
  coreFolders('producer'),
  coreFolders('queue', 'request', 'transaction'),
];
const coreMay = coreLayers.flatMap((layer, index) =>
  layer.map((folder) => [folder, [common, protocol, `${client}/node_modules`, ...coreLayers.slice(0, index).flat()]]),
);

/**
 * The folders that each folder may import, besides itself.
 * @type {Readonly<Record<string, readonly string[]>>}
 */
const may = {
  [common]: [],
  [protocol]: [common],
  [client]: [common, protocol],
  ...Object.fromEntries(coreMay),
  'packages/streams': [common, protocol, client],
  [connect]: [common, protocol, client],
  'packages/console': [common, protocol, client, `${connect}/src/(api|control)`],
  'ts/model': base,
  'ts/native': base,
  'ts/security': [...base, clusterCommands],
  'ts/kafka-client': [...base, 'ts/security'],
  [rpc]: base,
  [ring]: base,
  [peer]: [...base, 'ts/native', rpc],
  'ts/shard': [...base, 'ts/native', ring, peer],
  'ts/coordinator/log': base,
  'ts/coordinator/groups': [...base, 'ts/coordinator/log'],
  'ts/coordinator/transactions': [...base, ...coordinators, clusterCommands],
  'ts/cluster': [...base, 'ts/native', rpc, peer],
  'ts/gateway': [...base, ring, 'ts/security', clusterCommands],
  'ts/broker': [...base, ...coordinators, 'ts/(native|rpc|shard|cluster|gateway|security)'],
  [serviceHost]: [...base, client],
  'ts/services/registry': [...base, serviceHost, 'ts/security'],
  'ts/services/mirror': [...base, serviceHost, client, 'ts/native', 'ts/security', 'ts/kafka-client'],
  'ts/services/scheduler': [...base, serviceHost, client],
  'ts/services/backup': [...base, serviceHost, client, 'ts/services/tiering'],
  'ts/services/tiering': [...base, serviceHost, client, 'ts/services/backup'],
  'ts/load': [...base, client, rpc, 'ts/native', 'ts/kafka-client'],
  'ts/cli': [...base, client, 'ts/security'],
};

/** Files and subfolders that may import more than their parent folder. */
const exceptions = [
  // The CLI and the console call these two with a whole client. Nothing in the SDK imports them.
  { from: `${core}/queue/(dead-letters|job-counts)\\.`, also: [`${core}(?=/client\\.ts$)`] },
  { from: `${core}/queue/schedule\\.`, also: [`${client}/src/admin`] },
  { from: 'ts/cli/(commands/connect|connect/)', also: [connect] },
  { from: 'ts/gateway/(kafka|sockets|websocket/native)/', also: [rpc, 'ts/native'] },
  { from: 'ts/broker/services/', also: [client, 'ts/services'] },
  { from: 'ts/broker/record-worker\\.', also: [`${client}/src/registry`] },
  { from: 'ts/services/backup/restore/groups\\.', also: coordinators },
  { from: 'ts/services/backup/restore/scheduled-jobs\\.', also: ['ts/services/scheduler'] },
  { from: 'ts/cli/(commands/backup\\.|backup/)', also: ['ts/services/backup'] },
  { from: 'ts/coordinator/log/clock-jumps\\.', also: ['ts/coordinator/groups/machine'] },
  { from: 'ts/gateway/http/admin/', also: [rpc] },
  { from: 'ts/gateway/proxy/', also: [rpc, peer, 'ts/native'] },
  {
    from: 'ts/gateway/(subscriptions/|tables/|partitions/(ends|remote-calls)|assembly/context)',
    also: ['ts/native(?=/(cursors|keys)\\.ts$)'],
  },
  { from: 'ts/cli/(commands/(load|qualify)\\.|load/)', also: ['ts/load', rpc, 'ts/native(?=/block-devices\\.ts$)'] },
  { from: 'ts/cli/client/kafka-login\\.', also: ['ts/kafka-client'] },
  { from: 'ts/cli/run\\.', also: ['ts/broker(?=/version\\.ts$)'] },
  { from: 'ts/cli/commands/(start|cluster-recover)\\.', also: ['ts/broker'] },
  { from: 'ts/cli/(commands/(doctor|tune)\\.|doctor/|tune/)', also: ['ts/native'] },
  { from: 'ts/cli/(commands/log-[a-z-]+\\.|log/)', also: ['ts/native', 'ts/broker/drives', ring] },
];

const inside = (/** @type {readonly string[]} */ folders) => `^(${folders.join('|')})/`;
const ours = inside(['ts', 'packages', 'tools', 'test', 'bench']);

/** @param {[string, readonly string[]]} entry */
function rulesOf([folder, others]) {
  const name = `${folder.replace(/\(.*/, '').replace(/.*\//, '')}-imports`;
  const allowed = [folder, ...others];
  const special = exceptions.filter(({ from }) => from.startsWith(`${folder}/`));
  const general = {
    name,
    from: { path: inside([folder]), pathNot: special.map(({ from }) => `^${from}`) },
    to: { path: ours, pathNot: inside(allowed) },
  };
  const wider = special.map(({ from, also }) => ({
    name: `${name}-exception`,
    from: { path: `^${from}` },
    to: { path: ours, pathNot: inside([...allowed, ...also]) },
  }));
  return [general, ...wider];
}

const timers = `${common}/src/clock\\.|(node:)?(timers|perf_hooks)$`;

const rules = [
  ...Object.entries(may).flatMap(rulesOf),
  { name: 'folder-not-in-table', from: {}, to: { path: '^(ts|packages)/[^/]+/', pathNot: inside(Object.keys(may)) } },
  {
    name: 'packages-by-name',
    from: { path: '^(packages/[^/]+|ts|tools|bench)/' },
    to: { path: '^packages/', pathNot: '^$1/', dependencyTypes: ['local'], dependencyTypesNot: ['aliased-workspace'] },
  },
  { name: 'bench-imports', from: { path: '^bench/' }, to: { path: '^ts/(broker|gateway|shard|coordinator|cluster)/' } },
  {
    name: 'on-the-public-sdk',
    from: { path: '^packages/(streams|connect)/' },
    to: { path: `^${client}/`, pathNot: `^${client}/src/(node/index|low-level/index|registry/node)\\.ts$` },
  },
  {
    name: 'cluster-commands-as-a-type',
    from: { path: '^ts/(gateway|security|coordinator)/' },
    to: { path: '^ts/cluster/', dependencyTypesNot: ['type-only'] },
  },
  {
    name: 'clients-do-not-load-typebox',
    from: { path: '^packages/', pathNot: `^${protocol}/src/admin/operations/` },
    to: { path: `^${protocol}/src/admin/operations/` },
  },
  { name: 'no-cycles', from: {}, to: { circular: true } },
  { name: 'resolvable', from: {}, to: { couldNotResolve: true } },
  {
    name: 'runs-in-a-browser',
    from: {
      path: `^(ts/model|${common}|${protocol}|${client}/src/(core|browser|low-level|react|tanstack|registry|admin|http)|${connect}/src/control|packages/console)/`,
      pathNot: `(\\.test|\\.config|/(registry|admin|http)/node)\\.ts$|^${common}/src/s3/`,
    },
    to: { dependencyTypes: ['core'] },
  },
  {
    name: 'pure-cluster',
    from: { path: '^ts/cluster/(commands/|metadata/|assignments/diff\\.)' },
    to: { path: `^(ts/model/ports\\.|${timers})` },
  },
  {
    name: 'pure-groups',
    from: { path: '^ts/coordinator/groups/(assignors|machine|modern|records|share)/', pathNot: '\\.test\\.ts$' },
    to: { path: `^(ts/coordinator/groups/[^/]+$|ts/model/ports\\.|${timers})` },
  },
  {
    name: 'pure-transactions',
    from: { path: '^ts/coordinator/transactions/machine/', pathNot: '\\.test\\.ts$' },
    to: { path: `^(ts/coordinator/(transactions/[^/]+$|groups/|log/)|${timers})` },
  },
  { name: 'apis-through-operations', from: { path: '^ts/gateway/.*(apis|messages)/' }, to: { path: `^${ring}/` } },
  { name: 'generated-imports', from: { path: '/generated/' }, to: { path: ours, pathNot: `^${protocol}/` } },
];

export default {
  forbidden: rules.map((rule) => ({ ...rule, severity: 'error' })),
  options: {
    // Without this, "import type" statements are not checked.
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '^packages/[^/]+/lib/' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['@millrace/source', 'import', 'require', 'node', 'default'],
      extensions: ['.ts', '.tsx', '.d.ts', '.mjs', '.js', '.json'],
    },
  },
};
