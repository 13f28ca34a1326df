import { type Campaign, campaigns } from './campaigns.js';
import type { OptionalTool } from './optional-tools.js';
import type { Stage } from './stage.js';
import { byCargo, byExitCode, byMutants, byRuns, byVitest } from './tally.js';

const sourceFolders = ['ts', 'packages', 'tools', 'test', 'bench'];

const bin = (name: string) => `node_modules/.bin/${name}`;
const vitest = (...projects: string[]) => [bin('vitest'), 'run', ...projects.map((name) => `--project=${name}`)] as const;
const cargo = (subcommand: string, ...args: string[]): readonly [string, ...string[]] => [
  'cargo',
  subcommand,
  '--manifest-path',
  'native/Cargo.toml',
  ...args,
];

const withoutNode = ['--locked', '--no-default-features', '--features', 'testing'];
const denyWarnings = ['--all-targets', '--', '-D', 'warnings'];

/** Selects the Rust tests inside a `mod long`, which only `npm run test:all` runs. */
const longRustTests = '::long::';

const inBackground = (stage: Stage): Stage => ({ ...stage, isBackground: true });

/** Checks that take seconds and use one core. */
const quickChecks: readonly Stage[] = [
  { name: 'format', command: [bin('biome'), 'ci', '--error-on-warnings', '.'], count: byExitCode },
  { name: 'types', command: [bin('tsc'), '-p', 'tsconfig.json'], count: byExitCode },
  // The console is checked separately, because a browser has different globals from Node.
  { name: 'types-console', command: [bin('tsc'), '-p', 'config/tsconfig.console.json'], count: byExitCode },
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
  { name: 'addon-types', command: [process.execPath, 'tools/check-addon-types.mjs'], count: byExitCode },
  { name: 'mutant-table', command: [process.execPath, 'dist/tools/mutants.js', '--check'], count: byExitCode },
  // The benchmark is a separate crate that no other stage builds. Its lock file must keep up with the core's dependencies.
  {
    name: 'bench-lock',
    command: ['cargo', 'tree', '--locked', '--quiet', '--manifest-path', 'bench/native/Cargo.toml'],
    count: byExitCode,
  },
  {
    name: 'fuzz-lock',
    command: ['cargo', 'tree', '--locked', '--quiet', '--manifest-path', 'native/fuzz/Cargo.toml'],
    count: byExitCode,
  },
  { name: 'rustfmt', command: cargo('fmt', '--check'), count: byExitCode, needs: 'rustfmt' },
];

/** The stages of `npm run check`. */
export const checkStages: readonly Stage[] = [
  ...quickChecks.map(inBackground),
  { name: 'clippy', command: cargo('clippy', '--locked', ...denyWarnings), count: byExitCode, needs: 'clippy' },
];

const vitestResults = { count: byVitest, filter: (pattern: string) => ['--passWithNoTests', '-t', pattern] };

const rustStage: Stage = {
  name: 'rust',
  command: cargo('test', ...withoutNode, '--lib', '--', '--skip', longRustTests),
  count: byCargo,
  filter: (pattern) => [pattern],
  secondsMax: 1800,
};

function conformanceStage(name: string, files: readonly string[], needs: OptionalTool): Stage {
  const paths = files.map((file) => `test/conformance/${file}.test.ts`);
  return { name, command: [...vitest('conformance'), ...paths], ...vitestResults, needs, secondsMax: 600 };
}

/** The clients in `npm test`: one written from the documentation alone, librdkafka and kafkajs. */
const mainClients: readonly Stage[] = [
  conformanceStage('conformance', ['python'], 'python'),
  conformanceStage('kafka-clients', ['kcat', 'kafkajs', 'broken-input', 'anomalies'], 'kcat'),
];

/** The clients that `npm test -- --extended` adds. */
const extendedClients: readonly Stage[] = [
  conformanceStage('kafka-java', ['java'], 'jvm'),
  // Here the third party is the server, and the connectors are its clients.
  conformanceStage('postgres', ['postgres-source', 'postgres-sink'], 'postgres'),
];

const otherClients: readonly Stage[] = [
  conformanceStage('both-protocols', ['both-protocols'], 'kcat'),
  conformanceStage('java-fetching', ['java-fetching'], 'jvm'),
  conformanceStage('kafka-codec', ['kafka-codec'], 'jvm'),
  conformanceStage('kafka-platformatic', ['platformatic'], 'kcat'),
  conformanceStage('compaction', ['compaction', 'imports'], 'kcat'),
  conformanceStage('live-data', ['live-data'], 'kcat'),
  conformanceStage('health-indicators', ['health-indicators'], 'jvm'),
  conformanceStage('request-reply', ['request-reply'], 'jvm'),
  conformanceStage('kafka-authentication', ['authentication'], 'jvm'),
  conformanceStage('login-java', ['login-java', 'login-kafkajs'], 'jvm'),
  conformanceStage('login-librdkafka', ['login-librdkafka'], 'python311'),
  conformanceStage('login-go', ['login-franz-go'], 'go'),
  conformanceStage('login-web', ['login-web'], 'chromium'),
  conformanceStage('tls', ['tls', 'init'], 'jvmAndKcat'),
  conformanceStage('shell-completion', ['shell-completion'], 'shells'),
  conformanceStage('actionlint', ['actionlint'], 'micromamba'),
  conformanceStage('testssl', ['testssl'], 'testssl'),
  conformanceStage('kafka-python', ['confluent-kafka', 'aiokafka', 'kafka-python'], 'python311'),
  conformanceStage('serializers', ['serializers'], 'python311'),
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
  conformanceStage('kafka-frameworks', ['kafka-streams', 'kafka-connect', 'mirror-maker'], 'jvm'),
  conformanceStage('postgres-18', ['postgres-generated-columns'], 'micromamba'),
  conformanceStage('postgres-long', ['postgres-server', 'postgres-pipeline', 'postgres-outbox'], 'postgres'),
  { ...conformanceStage('postgres-kills', ['postgres-kills'], 'postgres'), secondsMax: 1200 },
  { ...conformanceStage('postgres-migrations', ['postgres-migrations'], 'postgres'), secondsMax: 1200 },
  { ...conformanceStage('postgres-failover', ['postgres-failover'], 'postgresAndMicromamba'), secondsMax: 1200 },
  conformanceStage('postgres-example', ['postgres-example'], 'postgresAndChromium'),
  conformanceStage('debezium', ['debezium'], 'postgresAndJvm'),
  { ...conformanceStage('s3-sink', ['s3-sink', 's3-sink-pipeline', 'postgres-lake'], 'micromambaAndPython'), secondsMax: 900 },
  conformanceStage('prometheus', ['prometheus'], 'prometheus'),
  conformanceStage('backup', ['s3-client', 'backup-cli', 'backup-tiered'], 'micromamba'),
  { ...conformanceStage('backup-cluster', ['backup-cluster'], 'micromamba'), secondsMax: 900 },
  { ...conformanceStage('backup-secured', ['backup-secured'], 'micromamba'), secondsMax: 900 },
  conformanceStage('backup-schedule', ['backup-schedule'], 'micromambaAndChromium'),
  conformanceStage('captures', ['captures'], 'jvm'),
  // The client suite again, on three nodes.
  conformanceStage('cluster-java', ['cluster-java', 'cluster-tools'], 'jvm'),
  conformanceStage('cluster-reassign', ['cluster-reassign'], 'jvm'),
  conformanceStage('tiered-storage', ['tiered-storage', 'tiered-failover'], 'micromambaAndKcat'),
  conformanceStage('cluster-resize', ['cluster-resize'], 'jvm'),
  conformanceStage('cluster-node', ['cluster-node'], 'kcat'),
  conformanceStage('cluster-python', ['cluster-python'], 'python311'),
  conformanceStage('cluster-go', ['cluster-go'], 'go'),
  conformanceStage('follower-reads', ['follower-reads'], 'everyClient'),
  // The first run builds the previous release.
  { ...conformanceStage('upgrade', ['upgrade'], 'jvm'), secondsMax: 2400 },
  conformanceStage('consumer-protocol', ['consumer-protocol'], 'everyClient'),
  conformanceStage('share-groups', ['share-java'], 'jvm'),
  conformanceStage('mixed-group', ['mixed-group'], 'jvmAndChromium'),
  // Transactions and compaction on three nodes, with nodes and clients killed.
  conformanceStage('transactions-java', ['transactions-java', 'transactions-tools'], 'jvm'),
  conformanceStage('transactions-frameworks', ['transactions-frameworks'], 'jvm'),
  conformanceStage('transactions-node', ['transactions-node'], 'kcat'),
  conformanceStage('transactions-python', ['transactions-python'], 'python311'),
  conformanceStage('transactions-go', ['transactions-go'], 'go'),
];

/** The connectors' tests again, on PostgreSQL 18. One file runs at a time, because the first one installs the server. */
const onPostgres18: Stage = {
  name: 'postgres-all-on-18',
  command: [...vitest('conformance'), '--no-file-parallelism', 'test/conformance/postgres-'],
  ...vitestResults,
  env: { MILLRACE_POSTGRES_18: '1' },
  needs: 'postgresAndMicromamba',
  secondsMax: 2400,
};

/** The stages of `npm run conformance`: all third-party clients and Kafka's command-line tools. */
export const conformanceStages: readonly Stage[] = [...mainClients, ...extendedClients, ...otherClients];

/** The stages of `npm test`, which must finish within 15 minutes on two cores. */
export const testStages: readonly Stage[] = [
  ...checkStages,
  // Mostly waits, so it overlaps with the Rust compiler. A private mount namespace removes its mounts however the stage ends.
  inBackground({
    name: 'disk',
    command: ['unshare', '--mount', ...vitest('disk')],
    ...vitestResults,
    needs: 'disks',
    secondsMax: 300,
  }),
  rustStage,
  {
    name: 'typescript',
    command: vitest('unit', 'integration', 'e2e', 'crash'),
    ...vitestResults,
    partlyNeeds: 'uwebsockets',
    secondsMax: 2400,
  },
  // Each of the remaining stages leaves much of the machine idle, so these three run beside the third-party clients. The first
  // compiles the simulator's addon, which shares the release build's dependencies.
  inBackground({ name: 'simulation', command: vitest('simulation'), ...vitestResults, secondsMax: 1500, isBarrier: true }),
  inBackground({ name: 'browser', command: vitest('browser'), ...vitestResults, needs: 'chromium', secondsMax: 600 }),
  inBackground({
    name: 'network',
    command: ['unshare', '--net', ...vitest('network')],
    ...vitestResults,
    needs: 'tc',
    secondsMax: 300,
  }),
  ...mainClients,
  // Counts the operations that a node performs for a fixed workload, and fails if any count exceeds its baseline. It runs
  // alone, because a slowed workload also counts more of what the node's timers allocate.
  { name: 'counts', command: [process.execPath, 'dist/bench/counts/counts.js'], count: byRuns, secondsMax: 300, isBarrier: true },
];

/** The stages of `npm test -- --extended`, which CI runs. */
export const extendedStages: readonly Stage[] = [
  ...testStages,
  { name: 'extended', command: vitest('extended'), ...vitestResults, partlyNeeds: 'uwebsockets', secondsMax: 1200 },
  ...extendedClients,
];

/** The test folders of each `long-NAME` stage, by name. The long tests are split up so that `--only` can rerun a part of them. */
const longFolders: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(
    ['node', 'cluster', 'security', 'cli', 'browser', 'examples'].map((name) => [name, [`test/e2e/${name}/`]]),
  ),
  others: ['tools/', 'test/integration/', 'test/fault/crash/'],
};

const longStages = Object.entries(longFolders).map(
  ([name, folders]): Stage => ({
    name: `long-${name}`,
    command: [...vitest('long'), ...folders],
    ...vitestResults,
    secondsMax: 2400,
  }),
);

const packageTests = (...names: string[]) =>
  [...vitest('packages'), ...names.map((name) => `test/packages/${name}.test.ts`)] as const;

/** The stages of `npm run test:all`: those of CI, then everything that is slow or needs another Rust build. */
export const allStages: readonly Stage[] = [
  ...extendedStages,
  // The core without the Node binding, and the campaigns' programs.
  { name: 'clippy-core', command: cargo('clippy', ...withoutNode, ...denyWarnings), count: byExitCode, needs: 'clippy' },
  {
    name: 'clippy-simulation',
    command: cargo('clippy', '--locked', '--features', 'simulation', '--lib', '--', '-D', 'warnings'),
    count: byExitCode,
    needs: 'clippy',
  },
  {
    name: 'rust-long',
    command: cargo('test', ...withoutNode, '--lib', longRustTests),
    count: byCargo,
    secondsMax: 3600,
  },
  { name: 'rust-docs', command: cargo('test', ...withoutNode, '--doc'), count: byExitCode },
  {
    name: 'loom',
    command: cargo('test', '--locked', '--no-default-features', '--features', 'loom', '--lib', 'loom'),
    count: byCargo,
  },
  ...longStages,
  {
    name: 'disk-long',
    command: ['unshare', '--mount', ...vitest('disk-long')],
    ...vitestResults,
    needs: 'disks',
    secondsMax: 1800,
  },
  ...otherClients,
  onPostgres18,
  { name: 'cluster-faults', command: vitest('cluster-faults'), ...vitestResults, needs: 'clusterFaults', secondsMax: 1500 },
  {
    name: 'acceptance',
    command: [process.execPath, 'test/fault/cluster/campaign.mjs', '--acceptance', '--clients', 'sdk,java', '--rate', '30'],
    count: byRuns,
    needs: 'acceptance',
    secondsMax: 1200,
  },
  // These packages are only tested, so they may include whichever Node.js runs the tests.
  {
    name: 'package',
    command: [process.execPath, 'dist/tools/package.js', '--allow-unsupported-node'],
    count: byExitCode,
    secondsMax: 600,
  },
  {
    name: 'packages',
    command: packageTests('connect', 'contents', 'install', 'libraries', 'runbooks'),
    ...vitestResults,
    needs: 'debianContainer',
    secondsMax: 1800,
  },
  // This test needs the release tarball and Apache Kafka, but no container.
  { name: 'load', command: packageTests('load'), ...vitestResults, needs: 'jvm', secondsMax: 1200 },
  ...campaigns.map(sliceOf),
  // Nearly all of the time goes to the three mutants for which the simulator has to find a seed.
  { name: 'mutants', command: [process.execPath, 'dist/tools/mutants.js', '--seed', '1'], count: byMutants, secondsMax: 7200 },
];

function sliceOf({ name, sliceSeconds, count }: Campaign): Stage {
  const options = ['--test-build', '--seed', '1', '--seconds', String(sliceSeconds)];
  return { name, command: [process.execPath, 'dist/tools/campaign.js', name, ...options], count };
}
