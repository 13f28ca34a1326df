// The stages of each npm script. Stages start in the order of their list, so the slowest come first.
//
// Short test files share a stage and its process, because importing the sources takes longer than most of their tests. Every
// other file has a stage of its own, named after its path, such as `e2e/cluster/repair.long`.

import { availableParallelism } from 'node:os';
import { root } from '#paths';
import { architectures, crossLinker } from '../release/architectures.js';
import { listFiles } from '../tidy/tree.js';
import type { OptionalTool } from './optional-tools.js';
import type { Stage } from './stage.js';
import { byCargo, byExitCode, byRuns, byVitest } from './tally.js';

const sourceFolders = ['ts', 'packages', 'tools', 'test', 'bench'];

const bin = (name: string) => `node_modules/.bin/${name}`;
const withEnv =
  (env: Readonly<Record<string, string>>) =>
  (stage: Stage): Stage => ({ ...stage, env: { ...stage.env, ...env } });

/** Checks that take seconds and use one core. */
const quickChecks: readonly Stage[] = [
  { name: 'format', command: [bin('biome'), 'ci', '--error-on-warnings', '.'], count: byExitCode },
  { name: 'types', command: [bin('tsc'), '-p', 'tsconfig.json'], count: byExitCode },
  // The console is checked separately, because a browser has different globals from Node.
  { name: 'types-console', command: [bin('tsc'), '-p', 'packages/console/tsconfig.json'], count: byExitCode },
  {
    name: 'imports',
    command: [bin('depcruise'), '--config', 'config/dependency-cruiser.mjs', ...sourceFolders],
    count: byExitCode,
  },
  {
    name: 'dead-exports',
    command: [bin('knip'), '--config', 'config/knip.json', '--tsConfig', 'config/tsconfig.knip.json'],
    count: byExitCode,
  },
  { name: 'tidy', command: [process.execPath, 'dist/tools/tidy.js'], count: byExitCode },
  { name: 'licenses', command: [process.execPath, 'dist/tools/licenses.js'], count: byExitCode },
  { name: 'addon-types', command: [process.execPath, 'tools/check-addon-types.mjs'], count: byExitCode, lane: 'cargo' },
  { name: 'mutant-table', command: [process.execPath, 'dist/tools/mutants.js', '--check'], count: byExitCode },
  { name: 'rustfmt', command: ['cargo', 'fmt', '--all', '--check'], count: byExitCode, needs: ['rustfmt'] },
];

// Rust

const withoutNode = ['--no-default-features', '--features', 'testing'];
/** Selects the Rust tests inside a `mod long`. */
const longRustTests = '::long::';

function clippyStage(name: string, ...args: string[]): Stage {
  return {
    name,
    command: ['cargo', 'clippy', '--locked', ...args, '--', '-D', 'warnings'],
    count: byExitCode,
    needs: ['clippy'],
    inputs: [],
    lane: 'cargo',
  };
}

function rustStage(name: string, ...args: string[]): Stage {
  const env = { PROPTEST_RNG_SEED: '1' };
  const command = ['cargo', 'test', '--locked', ...args] as const;
  return { name, command, count: byCargo, env, inputs: [], lane: 'cargo', secondsMax: 3600 };
}

const clippy = clippyStage('clippy', '--all-targets');
const rust: Stage = {
  ...rustStage('rust', ...withoutNode, '--lib', '--', '--skip', longRustTests),
  filter: (pattern) => [pattern],
};

/** The storage tests. Emulation is slow, so only some of those that run a whole store on the simulated disk are among them. */
const arm64Tests = [
  ...['storage::', 'io::disk::', 'protocol::records::', 'ring::', 'key_index::'],
  ...['key_map', 'tests', 'throttle'].map((name) => `compaction::${name}::`),
  ...['appends', 'corruption', 'journal', 'whole_blocks'].map((name) => `testing::sim::tests::${name}::`),
];

/** qemu-user cannot run these. test/packages/arm64-kernels.test.ts runs them on arm64 kernels. */
const testsThatNeedKernel = [
  // It has no io_uring.
  ...['uring::', 'suite::equivalence::', 'threads::pool::'],
  // It has neither cachestat nor mlock2.
  ...['shared_file::', 'the_consumed_range_is_evicted', 'locking_an_unavailable_page'],
  // These start their own binary again with resource limits, install a seccomp filter, or need io_uring.
  'suite::restricted::',
];

const rustArm64: Stage = {
  ...rustStage(
    'rust-arm64',
    ...[...withoutNode, '--lib', '--target', architectures.arm64.rustTarget, '--', ...arm64Tests],
    ...[longRustTests, ...testsThatNeedKernel].flatMap((name) => ['--skip', name]),
  ),
  needs: ['arm64'],
};
const inQemuUser = withEnv({
  ...crossLinker,
  CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER: 'qemu-aarch64-static -cpu neoverse-n1 -L /usr/aarch64-linux-gnu',
});

const otherRustStages: readonly Stage[] = [
  rustStage('rust-long', ...withoutNode, '--lib', longRustTests),
  inQemuUser(rustArm64),
  // The few examples in comments need no optimized crate.
  rustStage('rust-docs', '--no-default-features', '--doc', '--config', 'profile.dev.package.millrace-native.opt-level=0'),
  rustStage('loom', '--no-default-features', '--features', 'loom', '--lib', 'loom'),
  {
    ...rustStage('rust-bench', '--package', 'millrace-bench'),
    inputs: listFiles(root).filter((path) => path.startsWith('bench/native/')),
  },
  // The core without the Node binding, and the campaigns' programs.
  clippyStage('clippy-core', ...withoutNode, '--all-targets'),
  clippyStage('clippy-simulation', '--features', 'simulation', '--lib'),
];

// Vitest

const testFiles = listFiles(root).filter((path) => /\.test\.(ts|mjs)$/.test(path));
const nameOf = (file: string) => file.replace(/^test\/|\.test\.\w+$/g, '');
const isLong = (file: string) => file.endsWith('.long.test.ts');

/** Returns the files of names such as `tls.long` in a folder of test/. */
const filesIn = (folder: string, names: string) =>
  names
    .trim()
    .split(/\s+/)
    .map((name) => `test/${folder}/${name}.test.ts`);

/** The slowest files that are not marked as long. `npm test` leaves them to `--extended`. */
const slowFiles = [
  ...filesIn('e2e/cli', 'load records'),
  ...filesIn('e2e/browser', 'getting-started nginx'),
  ...filesIn('e2e/security', 'development'),
  ...filesIn('e2e/cluster', 'drives handover peer-tls proxy queues sdk-and-cli sdk-groups sdk-transactions websocket-groups'),
  ...filesIn(
    'e2e/node',
    'backup compaction connect damaged-metadata fast-path-messages fetch-sessions kafka record-validation tiered-storage',
  ),
  ...filesIn('e2e/security', 'addresses kafka-matrix web-matrix'),
  ...filesIn('fault/crash', 'groups/kill'),
];

/** The tools that test files need, by their paths. */
const toolsByPath: readonly (readonly [RegExp, OptionalTool])[] = [
  [/e2e\/(browser\/|node\/tracing\.long)/, 'chromium'],
  [/e2e\/(cli\/shell\.long|cluster\/sdk-transactions\.long|examples\/)/, 'curl'],
  [/e2e\/(cli\/shell\.long|security\/development)/, 'kcat'],
  [/e2e\/browser\/nginx/, 'nginx'],
  [/bench\/qualify\/qualify\.long/, 'jvm'],
  [/e2e\/cluster\/clocks|fault\/disk\/health/, 'faketime'],
  [/fault\/disk\//, 'disks'],
  [/fault\/disk\/hung\.long/, 'clusterFaults'],
  [/fault\/network\//, 'tc'],
  [/fault\/network\/(broken-links|linearizability|zones)/, 'clusterFaults'],
  [/fault\/network\/zones/, 'wirefilter'],
  [/linearizability/, 'go'],
  [/fault\/network\/broken-links/, 'kcat'],
];

function vitestStage(name: string, project: string, files: readonly string[], ...needs: OptionalTool[]): Stage {
  const workers = Math.ceil(availableParallelism() / 4);
  return {
    name,
    command: [bin('vitest'), 'run', `--project=${project}`, `--maxWorkers=${workers}`, ...files],
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
    inputs: ['vitest.config.ts', 'test/support/setup.ts', ...files],
    needs: [...needs, ...toolsByPath.filter(([path]) => files.some((file) => path.test(file))).map(([, tool]) => tool)],
  };
}

/** A private namespace removes the stage's mounts or network interfaces however it ends. */
const unshared = (kind: 'mount' | 'net', stage: Stage): Stage => ({
  ...stage,
  command: ['unshare', `--${kind}`, ...stage.command],
});

const afterScript = (script: string, stage: Stage): Stage => ({
  ...stage,
  command: ['sh', '-c', `"$0" ${script} && exec "$@"`, process.execPath, ...stage.command],
});

function shortStage(name: string, project: string, paths: RegExp): Stage {
  return vitestStage(
    name,
    project,
    testFiles.filter((file) => paths.test(file) && !isLong(file) && !slowFiles.includes(file)),
  );
}

function fileStage(file: string): Stage {
  const stageIn = (project: string) => vitestStage(nameOf(file), project, [file]);
  // A stalled disk holds up every `sync` on the machine.
  if (file.startsWith('test/fault/disk/')) return { ...unshared('mount', stageIn('disk-long')), lane: 'disks' };
  if (file.startsWith('test/fault/network/linearizability'))
    return afterScript('test/fault/network/download.mjs', unshared('net', stageIn('long')));
  // These must not miss a timeout, or count the wake-ups of a busy machine.
  if (file.endsWith('/zones.long.test.ts')) return { ...unshared('net', stageIn('long')), runsAlone: true };
  if (file.endsWith('/cluster/large.long.test.ts')) return { ...stageIn('long'), runsAlone: true };
  if (file.startsWith('test/fault/network/')) return unshared('net', stageIn('long'));
  // With a fraction of a core for their 96 data threads, the nodes miss their own timeouts and cannot reach each other.
  if (file.endsWith('/many-threads.long.test.ts')) return { ...stageIn('long'), runsAlone: true };
  // Restarting nodes with 10,000 partitions fills two cores. With less, the cluster rightly warns of slow writes at the end.
  if (file.endsWith('/aged.long.test.ts')) return { ...stageIn('long'), runsAlone: true };
  // These take the least of several counts. On a busy machine, every one of them can include the work of a timer.
  if (/\/(state|table)-costs\.long/.test(file)) return { ...stageIn('long'), runsAlone: true };
  // This test compiles the load generator, and its 20,000 visitors need two whole cores.
  if (file.endsWith('/visitor-crowd.long.test.ts')) return { ...stageIn('long'), runsAlone: true, secondsMax: 1800 };
  // This test saturates the disk, and the command that it runs syncs the whole filesystem.
  if (file === 'bench/qualify/qualify.long.test.ts') return { ...stageIn('long'), runsAlone: true, secondsMax: 1800 };
  if (isLong(file)) return stageIn('long');
  return stageIn(/^test\/\w+\/(browser|crash)\//.exec(file)?.[1] ?? 'e2e');
}

const shortStages: readonly Stage[] = [
  { ...shortStage('integration', 'integration', /^test\/integration\//), partlyNeeds: 'uwebsockets' },
  { ...unshared('mount', shortStage('fault/disk/short', 'disk', /^test\/fault\/disk\//)), lane: 'disks' },
  shortStage('e2e/node/short', 'e2e', /^test\/e2e\/node\/|^examples\//),
  ...['cluster', 'security', 'cli'].map((name) => shortStage(`e2e/${name}/short`, 'e2e', new RegExp(`^test/e2e/${name}/`))),
  shortStage('e2e/browser/short', 'browser', /^test\/e2e\/browser\//),
  unshared('net', shortStage('fault/network', 'network', /^test\/fault\/network\//)),
  shortStage('fault/crash/short', 'crash', /^test\/fault\/crash\//),
  shortStage('unit', 'unit', /^(ts|packages|tools|bench|test\/support)\/|^test\/fault\/cluster\/(?!campaign)/),
];

/** The first run compiles the simulator's addon. */
const simulation: Stage = { ...shortStage('simulation', 'simulation', /^test\/simulation\//), lane: 'cargo' };

/**
 * The end-to-end tests of HTTP behaviour again, on uWebSockets.js. All other stages use node:http, as the packages do. The tests
 * in test/integration/http, and a few others, name both servers themselves.
 */
const libraryStages = [
  ...filesIn('e2e/node', 'node registry-api.long shutdown.long silent-connections tls tls.long tls-principals.long'),
  ...filesIn('e2e/security', 'addresses admin-client.long administration.long fail-closed.long inflated-requests.long quotas'),
  ...filesIn('e2e/security', 'visitor-tokens.long web-access web-fuzz.long web-matrix web-matrix.long web-tokens.long'),
  ...filesIn('e2e/browser', 'console console-login.long other-origin.long'),
]
  .map(fileStage)
  .map(withEnv({ MILLRACE_HTTP_SERVER: 'library' }))
  .map((stage): Stage => ({ ...stage, name: `uwebsockets/${stage.name}`, needs: [...(stage.needs ?? []), 'uwebsockets'] }));

// Third-party clients and servers

function conformanceStage(name: string, files: readonly string[], ...needs: OptionalTool[]): Stage {
  const stage = vitestStage(name, 'conformance', filesIn('conformance', files.join(' ')), ...needs);
  // The first of these stages compiles the Go clients for the others.
  return needs.includes('go') ? { ...stage, lane: 'go' } : stage;
}

const everyClient = ['jvm', 'kcat', 'python', 'go'] as const;
/** The first stage in this lane installs PostgreSQL 18 for the others. */
const postgres18Lane = 'postgres-18';

/** The clients in `npm test`: one written from the documentation alone, librdkafka and kafkajs. */
const mainClients: readonly Stage[] = [
  conformanceStage('conformance', ['python'], 'python'),
  conformanceStage('kafka-clients', ['kcat', 'kafkajs', 'broken-input', 'anomalies'], 'kcat'),
];

/** The clients that `npm test -- --extended` adds. */
const extendedClients: readonly Stage[] = [
  conformanceStage('kafka-java', ['java'], 'jvm'),
  conformanceStage('linearizability', ['linearizability']),
  // Here the third party is the server, and the connectors are its clients.
  conformanceStage('postgres', ['postgres-source', 'postgres-sink'], 'postgres'),
];

const otherClients: readonly Stage[] = [
  // Its load takes more than a core, and a follower without CPU drops out of sync.
  { ...conformanceStage('upgrade', ['upgrade'], 'jvm'), runsAlone: true, secondsMax: 3600 },
  conformanceStage('both-protocols', ['both-protocols'], 'kcat'),
  conformanceStage('java-fetching', ['java-fetching'], 'jvm'),
  conformanceStage('load-kafka', ['load-kafka'], 'jvm'),
  conformanceStage('kafka-codec', ['kafka-codec'], 'jvm'),
  conformanceStage('kafka-platformatic', ['platformatic'], 'kcat'),
  conformanceStage('compaction', ['compaction', 'imports'], 'kcat'),
  conformanceStage('bun-and-deno', ['runtimes']),
  conformanceStage('live-data', ['live-data'], 'kcat'),
  conformanceStage('health-indicators', ['health-indicators'], 'jvm'),
  conformanceStage('request-reply', ['request-reply'], 'jvm'),
  conformanceStage('kafka-authentication', ['authentication'], 'jvm'),
  conformanceStage('login-java', ['login-java', 'login-kafkajs'], 'jvm'),
  conformanceStage('login-librdkafka', ['login-librdkafka'], 'python'),
  conformanceStage('login-go', ['login-franz-go'], 'go'),
  conformanceStage('login-web', ['login-web'], 'chromium'),
  conformanceStage('tls', ['tls', 'init'], 'jvm', 'kcat'),
  conformanceStage('shell-completion', ['shell-completion'], 'shells'),
  conformanceStage('actionlint', ['actionlint'], 'micromamba'),
  conformanceStage('testssl', ['testssl'], 'testssl'),
  conformanceStage('kafka-python', ['confluent-kafka', 'aiokafka', 'kafka-python'], 'python'),
  conformanceStage('serializers', ['serializers'], 'python'),
  conformanceStage('kafka-go', ['franz-go', 'sarama', 'kafka-go', 'kafka-exporter'], 'go'),
  conformanceStage(
    'kafka-tools',
    [
      'kafka-tools-acls',
      'kafka-tools-admin',
      'kafka-tools-checks',
      'kafka-tools-drives',
      'kafka-tools-quotas',
      'kafka-tools-records',
    ],
    'jvm',
  ),
  conformanceStage('differential', ['differential'], 'jvm'),
  conformanceStage('avro-compatibility', ['avro-compatibility'], 'jvm'),
  conformanceStage('protobuf-descriptors', ['protobuf-descriptors'], 'python'),
  conformanceStage('differential-acls', ['differential-acls'], 'jvm'),
  conformanceStage('differential-dead-letters', ['differential-dead-letters'], 'jvm'),
  conformanceStage('differential-streams', ['differential-streams'], 'jvm'),
  conformanceStage('kafka-static-members', ['static-members'], 'jvm'),
  conformanceStage('mirror', ['mirror'], 'jvm'),
  conformanceStage('migration', ['migration'], 'jvm'),
  conformanceStage('existing-kafka', ['existing-kafka'], 'jvm', 'postgres', 'chromium'),
  conformanceStage('kafka-frameworks', ['kafka-streams', 'kafka-connect', 'mirror-maker'], 'jvm'),
  { ...conformanceStage('postgres-18', ['postgres-generated-columns'], 'micromamba'), lane: postgres18Lane },
  conformanceStage('postgres-long', ['postgres-server', 'postgres-pipeline', 'postgres-outbox'], 'postgres'),
  conformanceStage('postgres-kills', ['postgres-kills'], 'postgres'),
  conformanceStage('postgres-migrations', ['postgres-migrations'], 'postgres'),
  { ...conformanceStage('postgres-failover', ['postgres-failover'], 'postgres', 'micromamba'), lane: postgres18Lane },
  conformanceStage('postgres-example', ['postgres-example'], 'postgres', 'chromium'),
  conformanceStage('debezium', ['debezium'], 'postgres', 'jvm'),
  conformanceStage('s3-sink', ['s3-sink', 's3-sink-pipeline'], 'micromamba', 'python'),
  conformanceStage('postgres-lake', ['postgres-lake'], 'postgres', 'micromamba', 'python'),
  conformanceStage('prometheus', ['prometheus'], 'prometheus', 'postgres'),
  conformanceStage('backup', ['s3-client', 'backup-cli', 'backup-tiered'], 'micromamba'),
  conformanceStage('backup-cluster', ['backup-cluster'], 'micromamba'),
  conformanceStage('backup-secured', ['backup-secured'], 'micromamba'),
  conformanceStage('backup-schedule', ['backup-schedule'], 'micromamba', 'chromium'),
  conformanceStage('captures', ['captures'], 'jvm'),
  // The client suite again, on three nodes.
  conformanceStage('cluster-java', ['cluster-java', 'cluster-tools'], 'jvm'),
  conformanceStage('cluster-reassign', ['cluster-reassign'], 'jvm'),
  conformanceStage('tiered-storage', ['tiered-storage', 'tiered-failover'], 'micromamba', 'kcat'),
  conformanceStage('cluster-resize', ['cluster-resize'], 'jvm'),
  conformanceStage('cluster-node', ['cluster-node'], 'kcat'),
  conformanceStage('cluster-python', ['cluster-python'], 'python'),
  conformanceStage('cluster-go', ['cluster-go'], 'go'),
  conformanceStage('follower-reads', ['follower-reads'], ...everyClient),
  conformanceStage('consumer-protocol', ['consumer-protocol'], ...everyClient),
  conformanceStage('share-groups', ['share-java'], 'jvm'),
  conformanceStage('mixed-group', ['mixed-group'], 'jvm', 'chromium'),
  // Transactions and compaction on three nodes, with nodes and clients killed.
  conformanceStage('transactions-java', ['transactions-java', 'transactions-tools'], 'jvm'),
  conformanceStage('transactions-frameworks', ['transactions-frameworks'], 'jvm'),
  conformanceStage('transactions-node', ['transactions-node'], 'kcat'),
  conformanceStage('transactions-python', ['transactions-python'], 'python'),
  conformanceStage('transactions-go', ['transactions-go'], 'go'),
];

/** The stages of `npm run conformance`: all third-party clients and Kafka's command-line tools. */
export const conformanceStages: readonly Stage[] = [...mainClients, ...extendedClients, ...otherClients];

/** The connectors' tests again, on PostgreSQL 18, except those that always use that version. */
const postgres18Stages = conformanceStages
  .filter(({ name, lane }) => name.startsWith('postgres') && lane !== postgres18Lane)
  .map(withEnv({ MILLRACE_POSTGRES_18: '1' }))
  .map(
    (stage): Stage => ({
      ...stage,
      name: `postgres-18/${stage.name}`,
      needs: [...(stage.needs ?? []), 'micromamba'],
      lane: postgres18Lane,
    }),
  );

// Whole clusters and packages

const faultCampaign = 'test/fault/cluster/campaign.mjs';

/**
 * These run alone, because their load has a fixed rate that takes more than a core, and a client that falls behind counts as
 * stuck.
 */
const clusterFaultStages: readonly Stage[] = [
  { ...vitestStage('cluster-faults', 'cluster-faults', filesIn('fault/cluster', 'campaign'), 'clusterFaults'), runsAlone: true },
  {
    name: 'acceptance',
    command: [process.execPath, faultCampaign, '--acceptance', '--seed', '1', '--clients', 'sdk,java', '--rate', '30'],
    count: byRuns,
    inputs: [faultCampaign],
    needs: ['clusterFaults', 'prometheus', 'micromamba'],
    runsAlone: true,
  },
];

/** These name no inputs, because the packages include the documents. Without micromamba, there are no packages to test. */
const packageStages: readonly Stage[] = [
  { name: 'package', command: [process.execPath, 'dist/tools/package.js'] as const, count: byExitCode },
  // These decide whether a tag is published (.ci/release), so they must need no privileges.
  ...filesIn('packages', 'contents libraries registry').map((file) => vitestStage(nameOf(file), 'packages', [file])),
  vitestStage('packages/arm64', 'packages', filesIn('packages', 'arm64'), 'arm64', 'chromium'),
  vitestStage('packages/arm64-kernels', 'packages', filesIn('packages', 'arm64-kernels'), 'arm64', 'arm64Machine'),
  ...filesIn('packages', 'bad-day connect install three-hosts').map((file) =>
    vitestStage(nameOf(file), 'packages', [file], 'debianContainer'),
  ),
  vitestStage('packages/runbooks', 'packages', filesIn('packages', 'runbooks'), 'debianContainer', 'postgres', 'faketime'),
  // This test needs the release tarball and Apache Kafka, but no container.
  vitestStage('packages/load', 'packages', filesIn('packages', 'load'), 'jvm'),
].map(
  ({ inputs: _, ...stage }: Stage): Stage => ({
    ...stage,
    needs: ['micromamba', ...(stage.needs ?? [])],
    lane: 'packages',
    // On two shared cores, the emulated kernels, the playbook and the runbooks each take up to an hour.
    secondsMax: 7200,
  }),
);

/**
 * Counts the operations that a node performs for a fixed workload, and fails if any count exceeds its baseline. It runs
 * alone, because a slowed workload also counts more of what the node's timers allocate.
 */
const counts: Stage = {
  name: 'counts',
  command: [process.execPath, 'dist/bench/counts/counts.js'],
  count: byRuns,
  inputs: listFiles(root).filter((path) => path.startsWith('bench/counts/')),
  runsAlone: true,
};

/** Fails if a route that should be native enters JavaScript for its records. It runs alone, to hold its rate. */
const routeCounts: Stage = {
  ...counts,
  name: 'route-counts',
  command: [process.execPath, 'dist/bench/counts/routes/count-routes.js'],
};

/** Fails if memory, messages or one thread's share of the work grow with the number of data threads. */
const threadCounts: Stage = {
  ...counts,
  name: 'thread-counts',
  command: [process.execPath, 'dist/bench/counts/count-threads.js'],
};

// The scripts

/** The stages of `npm run check`. */
export const checkStages: readonly Stage[] = [clippy, ...quickChecks];

/** The stages of `npm test`. Of these, only `rust` compiles the crate. */
export const testStages: readonly Stage[] = [rust, ...shortStages, ...mainClients, ...quickChecks, counts];

const longStages = testFiles.filter(isLong).map(fileStage);

/** The long tests that CI runs: cheap ones that cover the data path and HTTP. */
const longFilesInCi = [
  ...filesIn('e2e/node', 'deletion.long fast-path-messages.long filters.long http-server.long imports.long link.long'),
  ...filesIn('e2e/node', 'record-validation.long registry-api.long sealed-segments.long serializers.long'),
  ...filesIn('e2e/cluster', 'sdk-filters.long serializers.long'),
];

/** The stages of `npm test -- --extended`, which CI runs. */
export const extendedStages: readonly Stage[] = [
  simulation,
  clippy,
  ...testStages,
  ...extendedClients,
  ...slowFiles.map(fileStage),
  ...longStages.filter(({ name }) => longFilesInCi.map(nameOf).includes(name)),
  ...libraryStages.filter(({ name }) => !name.endsWith('.long')),
];

const everyStage = new Set([
  ...extendedStages,
  ...otherRustStages,
  ...longStages,
  ...libraryStages,
  ...otherClients,
  ...postgres18Stages,
  ...clusterFaultStages,
  ...packageStages,
  routeCounts,
  threadCounts,
]);

/** The stages of `npm run test:all`. Randomized tests get four times their runs (test/support/random-runs.ts). */
export const allStages: readonly Stage[] = [...everyStage].map(
  withEnv({ RANDOM_TEST_SCALE: process.env['RANDOM_TEST_SCALE'] ?? '4' }),
);

/** Long tests that the sanitizer runs in addition to CI's, because they exercise buffers that Rust shares with other code. */
const longFilesOfNativeMemory = [
  ...filesIn('integration', 'storage/closing.long websocket/server.long security/fuzz.long'),
  ...filesIn('e2e/node', 'compaction.long key-index.long shutdown.long table.long tls.long'),
  ...filesIn('e2e/node', 'zero-copy-fetch.long zero-copy-pushes.long'),
  ...filesIn('e2e/cluster', 'follower-reads.long proxy.long shard-moves.long without-replicas.long'),
  ...filesIn('e2e/security', 'visitor-records.long web-fuzz.long'),
];

/**
 * The tests of `npm run sanitize`. Other programs, such as curl and Chromium, do not run with the sanitizer's runtime preloaded.
 */
export const sanitizerStages: readonly Stage[] = [...extendedStages, ...longFilesOfNativeMemory.map(fileStage)].filter(
  ({ name, needs = [] }) => /^(integration|e2e|fault\/crash)/.test(name) && needs.length === 0,
);

/** The stages of `npm run seeds`: those whose inputs come from a seed, which is 1 in the other scripts. */
export function randomizedStages(seed: string): readonly Stage[] {
  const isRandomized =
    /^(rust|rust-long|unit|integration|kafka-codec|differential-acls|postgres-lake|postgres-migrations|(?!uwebsockets).*fuzz\.long)$/;
  return allStages.filter(({ name }) => isRandomized.test(name)).map(withEnv({ TEST_SEED: seed, PROPTEST_RNG_SEED: seed }));
}

/** The stage of `npm run large-backup`. */
export const largeBackupStages = filesIn('integration/backup', 'size.long')
  .map(fileStage)
  .map(withEnv({ BACKUP_TERABYTES: '200' }));
