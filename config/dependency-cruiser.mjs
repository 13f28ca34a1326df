// Import rules for ts/, the executable form of the table in docs/STYLE.md. Type imports count like value imports, so a type
// shared by two subsystems belongs in model.

/** @type {Readonly<Record<string, readonly string[]>>} */
const may = {
  model: [],
  metrics: ['model'],
  wire: ['model'],
  native: ['model'],
  ring: ['model', 'metrics'],
  peer: ['model', 'metrics', 'wire', 'native'],
  shard: ['model', 'metrics', 'wire', 'ring', 'native', 'peer'],
  coordinator: ['model', 'metrics', 'wire'],
  transactions: ['model', 'metrics', 'wire', 'coordinator'],
  cluster: ['model', 'metrics', 'wire', 'native', 'peer'],
  security: ['model'],
  gateway: ['model', 'metrics', 'wire', 'ring', 'security'],
  broker: [
    'model',
    'metrics',
    'wire',
    'native',
    'ring',
    'peer',
    'shard',
    'coordinator',
    'transactions',
    'cluster',
    'gateway',
    'security',
  ],
  sdk: ['model', 'wire'],
  streams: ['model', 'metrics', 'sdk'],
  connect: ['model', 'metrics', 'sdk'],
  services: ['model', 'metrics', 'wire', 'sdk'],
  registry: ['model', 'metrics', 'security', 'services'],
  mirror: ['model', 'metrics', 'wire', 'native', 'security', 'sdk', 'services'],
  backup: ['model', 'metrics', 'wire', 'sdk', 'services'],
  cli: ['model', 'sdk', 'security'],
  console: ['model', 'sdk'],
};

/** Files and subfolders that may import more than their parent folder. */
const exceptions = [
  { from: 'ts/cli/(commands/connect|connect/)', also: ['connect'] },
  { from: 'packages/connect/src/connectors/s3/', also: ['backup/s3'] },
  { from: 'packages/console/src/connect/', also: ['connect'] },
  { from: 'ts/gateway/(kafka|sockets|websocket/native)/', also: ['native'] },
  { from: 'ts/broker/services/', also: ['sdk', 'services', 'registry', 'mirror', 'backup'] },
  { from: 'ts/services/backup/restore/groups\\.', also: ['coordinator'] },
  { from: 'ts/cli/(commands/backup-[a-z]+\\.|backup/)', also: ['backup'] },
  { from: 'ts/gateway/proxy/', also: ['peer'] },
  { from: 'ts/cli/commands/(start|cluster-recover)\\.', also: ['broker'] },
  { from: 'ts/cli/(commands/(doctor|tune)\\.|doctor/|tune/)', also: ['native'] },
  { from: 'ts/cli/(commands/log-[a-z-]+\\.|log/)', also: ['native', 'ring', 'wire'] },
];

const oneOf = (/** @type {readonly string[]} */ names) => `(${names.join('|')})`;

/** @param {string} folder */
function rulesOf(folder) {
  const allowed = [folder, ...(may[folder] ?? [])];
  const special = exceptions.filter(({ from }) => from.startsWith(`ts/${folder}/`));
  const general = {
    name: `${folder}-imports`,
    from: { path: `^ts/${folder}/`, pathNot: special.map(({ from }) => `^${from}`) },
    to: { path: '^(ts|test|bench)/', pathNot: `^ts/${oneOf(allowed)}/` },
  };
  const others = special.map(({ from, also }) => ({
    name: `${folder}-imports-exception`,
    from: { path: `^${from}` },
    to: { path: '^(ts|test|bench)/', pathNot: `^ts/${oneOf([...allowed, ...also])}/` },
  }));
  return [general, ...others];
}

const known = [...Object.keys(may), 'tools'];

const rules = [
  ...Object.keys(may).flatMap(rulesOf),
  { name: 'folder-not-in-table', from: {}, to: { path: '^ts/[^/]+/', pathNot: `^ts/${oneOf(known)}/` } },
  {
    name: 'bench-imports',
    from: { path: '^bench/' },
    to: { path: '^ts/(broker|gateway|shard|coordinator|transactions|cluster)/' },
  },
  {
    name: 'streams-on-the-public-sdk',
    from: { path: '^packages/streams/src/' },
    to: { path: '^ts/(sdk|model)/', pathNot: '^ts/(sdk/node/index|model/copartitioning)\\.ts$' },
  },
  {
    name: 'connect-on-the-public-sdk',
    from: { path: '^packages/connect/src/' },
    to: { path: '^packages/client/src/', pathNot: '^packages/client/src/(node/index|core/index|core/backoff|registry/node)\\.ts$' },
  },
  { name: 'no-cycles', from: {}, to: { circular: true } },
  { name: 'resolvable', from: {}, to: { couldNotResolve: true } },
  {
    name: 'runs-in-a-browser',
    from: {
      path: '^ts/(model|wire|sdk/core|sdk/browser|sdk/react|connect/control|sdk/registry|console)/',
      pathNot: '(\\.test|\\.config|/registry/node)\\.ts$',
    },
    to: { dependencyTypes: ['core'] },
  },
  {
    name: 'pure-cluster',
    from: { path: '^ts/cluster/(commands/|metadata/|assignments/diff\\.)' },
    to: { path: '^(ts/model/ports\\.|(node:)?(timers|perf_hooks)$)' },
  },
  {
    name: 'pure-groups',
    from: { path: '^ts/coordinator/groups/(assignors|group|modern|records|share)/', pathNot: '\\.test\\.ts$' },
    to: { path: '^(ts/coordinator/groups/[^/]+$|ts/model/ports\\.|(node:)?(timers|perf_hooks)$)' },
  },
  {
    name: 'pure-transactions',
    from: { path: '^ts/coordinator/transactions/machine/', pathNot: '\\.test\\.ts$' },
    to: { path: '^(ts/coordinator/transactions/[^/]+$|ts/coordinator/groups/|(node:)?(timers|perf_hooks)$)' },
  },
  { name: 'apis-through-operations', from: { path: '^ts/gateway/.*(apis|messages)/' }, to: { path: '^ts/rpc/ring/' } },
  { name: 'generated-imports', from: { path: '^ts/.*/generated/' }, to: { path: '^ts/', pathNot: '^packages/protocol/src/' } },
];

export default {
  forbidden: rules.map((rule) => ({ ...rule, severity: 'error' })),
  options: {
    // Without this, "import type" statements are not checked.
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    doNotFollow: { path: 'node_modules' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'require', 'node', 'default'],
      extensions: ['.ts', '.tsx', '.d.ts', '.mjs', '.js', '.json'],
    },
  },
};
