// The jobs, such as `npm test` and `npm run test:all`, and their stages. A stage is one run of a tool, for example Vitest on one
// folder. Stages start in the order of their list, so the slowest come first. jobs.test.ts checks that every test file is in a job,
// and that a workflow runs every job.

import { architectures, crossLinker } from '../release/architectures.ts';
import type { OptionalTool } from './optional-tools.ts';
import type { Job } from './select.ts';
import type { Stage } from './stage.ts';
import { byCargo, byExitCode, byRuns } from './tally.ts';
import { filesIn, isLong, testFiles, toolsOf, vitestStage, withOnly } from './test-files.ts';

const node = process.execPath;
const bin = (name: string) => `node_modules/.bin/${name}`;

const withEnv =
  (env: Readonly<Record<string, string>>) =>
  (stage: Stage): Stage => ({ ...stage, env: { ...stage.env, ...env } });

/** Runs the stage's command as the arguments of another. */
const under = (prefix: readonly [string, ...string[]], stage: Stage): Stage => ({
  ...stage,
  command: [...prefix, ...stage.command],
});

/** A private namespace removes the stage's mounts or network interfaces however it ends. */
const unshared = (kind: 'mount' | 'net', stage: Stage) => under(['unshare', `--${kind}`], stage);

const takingHours = (stage: Stage): Stage => ({ ...stage, secondsMax: 10_800 });
const alone = (stage: Stage): Stage => ({ ...stage, runsAlone: true });

// Static checks

const check = (name: string, ...command: [string, ...string[]]): Stage => ({ name, command, count: byExitCode });

/** The checks that `npm test` includes. */
const quickChecks: readonly Stage[] = [
  check('format', bin('biome'), 'ci', '--error-on-warnings', '.'),
  check('types', bin('tsc'), '-p', 'tsconfig.json'),
  // The console is checked separately, because a browser has different globals from Node.
  check('types-console', bin('tsc'), '-p', 'packages/console/tsconfig.json'),
  check('tidy', node, 'tools/tidy.ts'),
  { ...check('addon-types', node, 'tools/check-addon-types.mjs'), lane: 'cargo' },
  check('mutant-table', node, 'tools/mutants.ts', '--check'),
  { ...check('rustfmt', 'cargo', 'fmt', '--all', '--check'), needs: ['rustfmt'] },
];

const checks: readonly Stage[] = [
  ...quickChecks,
  check('imports', bin('depcruise'), '--config', 'config/dependency-cruiser.mjs', 'ts', 'packages', 'tools', 'test', 'bench'),
  check('dead-exports', bin('knip'), '--config', 'config/knip.json', '--tsConfig', 'config/tsconfig.knip.json'),
  check('licenses', node, 'tools/licenses.ts'),
];

// Rust

const withoutNode = ['--no-default-features', '--features', 'testing'];
/** Selects the Rust tests inside a `mod long`. */
const longRustTests = '::long::';
const skipping = (...names: readonly string[]) => names.flatMap((name) => ['--skip', name]);

function clippyStage(name: string, ...args: string[]): Stage {
  return { ...check(name, 'cargo', 'clippy', '--locked', ...args, '--', '-D', 'warnings'), needs: ['clippy'], lane: 'cargo' };
}

function rustStage(name: string, ...args: string[]): Stage {
  const env = { PROPTEST_RNG_SEED: '1' };
  return { name, command: ['cargo', 'test', '--locked', ...args], count: byCargo, env, lane: 'cargo' };
}

const filterable = (stage: Stage): Stage => ({ ...stage, filter: (pattern) => [pattern] });

const clippy = clippyStage('clippy', '--all-targets');
const rust = filterable(rustStage('rust', ...withoutNode, '--lib', '--', ...skipping(longRustTests)));

/**
 * Compiles the tests in a quarter of the time: with the dependencies that the addon's build has left, and without optimizing our
 * own crate.
 */
const unoptimized = [
  '--release',
  ...['opt-level=0', 'debug-assertions=true', 'overflow-checks=true', 'incremental=true', 'codegen-units=64'].flatMap(
    (setting) => ['--config', `profile.release.package.millrace-native.${setting}`],
  ),
];

/** The simulations, and the tests that move megabytes. Unoptimized, they would take longer than the optimizer does. */
const rustTestsThatNeedOptimizer = [
  ...['testing::', 'random_', 'consensus::tests::copies::', 'io::', 'key_index::', 'net::tests::loopback::', 'push::'],
  ...['fast_path::tests::feeds::', 'fast_path::tests::fetch::', 'fast_path::tests::other_shards::'],
  ...['storage::inspect::', 'storage::journal::windows::'],
];

const quickRust = filterable(
  rustStage('rust', ...withoutNode, ...unoptimized, '--lib', '--', ...skipping(longRustTests, ...rustTestsThatNeedOptimizer)),
);
const rustLong = rustStage('rust-long', ...withoutNode, '--lib', longRustTests);

const otherRustStages: readonly Stage[] = [
  rustStage('rust-docs', '--no-default-features', '--doc', ...unoptimized),
  rustStage('loom', '--no-default-features', '--features', 'loom', '--lib', 'loom'),
  rustStage('rust-bench', '--package', 'millrace-bench'),
  // The core without the Node binding, and the campaigns' programs.
  clippyStage('clippy-core', ...withoutNode, '--all-targets'),
  clippyStage('clippy-simulation', '--features', 'simulation', '--lib'),
];

// Short tests: every file that is not marked as long

const shortFiles = (paths: RegExp) => testFiles.filter((path) => paths.test(path) && !isLong(path));

const shortStages: readonly Stage[] = [
  // The first run compiles the simulator's addon.
  { ...vitestStage('simulation', 'simulation', shortFiles(/^test\/simulation\//)), lane: 'cargo' },
  // A stalled disk holds up every `sync` on the machine.
  { ...unshared('mount', vitestStage('fault/disk', 'disk', shortFiles(/^test\/fault\/disk\//))), lane: 'disks' },
  vitestStage('e2e/cluster', 'e2e', shortFiles(/^test\/e2e\/cluster\//)),
  vitestStage('e2e/node', 'e2e', shortFiles(/^test\/e2e\/node\/|^examples\//)),
  vitestStage('e2e/security', 'e2e', shortFiles(/^test\/e2e\/security\//)),
  vitestStage('integration', 'integration', shortFiles(/^test\/integration\//)),
  vitestStage('e2e/browser', 'browser', shortFiles(/^test\/e2e\/browser\//)),
  vitestStage('e2e/cli', 'e2e', shortFiles(/^test\/e2e\/(cli|examples)\//)),
  vitestStage('fault/crash', 'crash', shortFiles(/^test\/fault\/crash\//)),
  vitestStage('unit', 'unit', shortFiles(/^(ts|packages|tools|bench|test\/support)\/|^test\/fault\/cluster\/(?!campaign)/)),
  unshared('net', vitestStage('fault/network', 'network', shortFiles(/^test\/fault\/network\//))),
];

// Long tests

/** The long tests that fail on a busy machine, each for its own reason. */
const filesThatRunAlone = [
  // This counts wake-ups.
  ...filesIn('e2e/cluster', 'large.long'),
  // With a fraction of a core for their 96 data threads, the nodes miss their own timeouts and cannot reach each other.
  ...filesIn('e2e/cluster', 'many-threads.long'),
  // Restarting nodes with 10,000 partitions fills two cores. With less, the cluster rightly warns of slow writes at the end.
  ...filesIn('e2e/cluster', 'aged.long'),
  // These take the least of several counts. On a busy machine, every one of them can include the work of a timer.
  ...filesIn('e2e/cluster', 'state-costs.long table-costs.long'),
  // This measures how far a table falls behind a writer with a fixed rate, to which a busy machine adds.
  ...filesIn('e2e/node', 'slow-link.long'),
  // This compiles the load generator, and its 20,000 visitors need two whole cores.
  ...filesIn('e2e/security', 'visitor-crowd.long'),
  // This saturates the disk, and the command that it runs syncs the whole filesystem.
  'bench/qualify/qualify.long.test.ts',
];

const longFiles = (paths: RegExp) =>
  testFiles.filter((path) => paths.test(path) && isLong(path) && !filesThatRunAlone.includes(path));
const longStage = (name: string, paths: RegExp) => vitestStage(`long/${name}`, 'long', longFiles(paths));
/** Each of these files needs a network namespace to itself. */
const networkStage = (name: string) => unshared('net', longStage(`network/${name}`, new RegExp(`^test/fault/network/${name}`)));
const aloneFiles = vitestStage('long/alone', 'long', filesThatRunAlone);

const longStages: readonly Stage[] = [
  { ...unshared('mount', vitestStage('long/disk', 'disk-long', longFiles(/^test\/fault\/disk\//))), lane: 'disks' },
  ...['cluster', 'node', 'security', 'browser'].map((name) => longStage(name, new RegExp(`^test/e2e/${name}/`))),
  longStage('cli', /^test\/e2e\/(cli|examples)\//),
  longStage('crash', /^test\/fault\/crash\//),
  longStage('others', /^(ts|packages|tools|bench|test\/integration)\//),
  networkStage('broken-links'),
  under(['sh', '-c', '"$0" test/fault/network/download.mjs && exec "$@"', node], networkStage('linearizability')),
  // This test must not miss a timeout.
  alone(networkStage('zones')),
  alone({ ...aloneFiles, command: [...aloneFiles.command, '--no-file-parallelism'] }),
  // Its load has a fixed rate that takes more than a core, and a client that falls behind counts as stuck.
  alone(vitestStage('long/cluster-faults', 'cluster-faults', filesIn('fault/cluster', 'campaign'))),
].map(takingHours);

/** Matches the long tests of what is built on the broker: Streams, Connect, the console, the examples and our own tools. */
const applicationFile =
  /^(tools|bench)\/|^test\/(fault\/crash\/(streams|connect)\/|e2e\/(examples\/|node\/(streams|connect)|browser\/(console|on-call|market|clickstream)))/;

// uWebSockets.js

/**
 * Runs tests of HTTP behaviour again, on uWebSockets.js; all other stages use node:http. The first of these stages may install a
 * newer glibc for the others.
 */
const libraryStage = (project: string, files: readonly string[]): Stage => ({
  ...under([node, 'test/support/with-uwebsockets.mjs'], vitestStage(`uwebsockets/${project}`, project, files, 'uwebsockets')),
  lane: 'uwebsockets',
});

const libraryStages = [
  libraryStage('integration', filesIn('integration', 'http/connections http/http tls/gateway websocket/listener')),
  libraryStage('e2e', [
    ...filesIn('e2e/node', 'http-server node silent-connections tls'),
    ...filesIn('e2e/security', 'addresses quotas web-access web-matrix'),
  ]),
];

const otherLibraryStages = [
  libraryStage('long', [
    ...filesIn('e2e/node', 'registry-api.long shutdown.long tls.long tls-principals.long'),
    ...filesIn('e2e/security', 'addresses.long admin-client.long administration.long fail-closed.long inflated-requests.long'),
    ...filesIn('e2e/security', 'visitor-tokens.long web-fuzz.long web-tokens.long'),
    ...filesIn('e2e/browser', 'console-login.long other-origin.long'),
  ]),
  libraryStage('browser', filesIn('e2e/browser', 'console')),
  libraryStage('conformance', filesIn('conformance', 'login-web')),
];

// Counted costs

/** A count runs alone, because a slowed workload also counts more of the work of the node's timers. */
const countStage = (name: string, path: string) => alone({ name, command: [node, `dist/bench/counts/${path}`], count: byRuns });

const counts: readonly Stage[] = [
  // Fails if the operations that a node performs for a fixed workload exceed their baseline.
  countStage('counts', 'counts.js'),
  // Fails if a request or an idle second takes more work beside thousands of idle partitions, clients or ACLs.
  { ...countStage('idle-counts', 'idle/count-idle.js'), needs: ['x64Binutils'] },
];

const otherCounts = [
  // Fails if a route that should be native enters JavaScript for its records.
  countStage('route-counts', 'routes/count-routes.js'),
  // Fails if memory, messages or one thread's share of the work grow with the number of data threads.
  countStage('thread-counts', 'count-threads.js'),
];

// Third-party clients and servers

const conformance = (name: string, files: string, ...needs: OptionalTool[]) =>
  vitestStage(name, 'conformance', filesIn('conformance', files), ...needs);

/** Clients that need no compiler: librdkafka, kafkajs, and one that was written from our documentation alone. */
const mainClients = [
  conformance('clients/kcat', 'kcat kafkajs broken-input anomalies', 'kcat'),
  conformance('clients/websocket', 'python', 'python'),
];
const javaClient = conformance('clients/java', 'java', 'jvm');
const linearizability = conformance('linearizability', 'linearizability');

/** The first stage in this lane compiles the Go clients for the others. */
const withGo = (stage: Stage): Stage => ({ ...stage, needs: [...(stage.needs ?? []), 'go'], lane: 'go' });

const clientStages: readonly Stage[] = [
  withGo(conformance('clients/go', 'franz-go kafka-exporter login-franz-go cluster-go transactions-go')),
  withGo(conformance('clients/all', 'follower-reads consumer-protocol static-members', 'jvm', 'kcat', 'python')),
  conformance(
    'clients/java-cluster',
    `cluster-java cluster-tools cluster-reassign cluster-resize share-java
     transactions-java transactions-tools transactions-frameworks`,
    'jvm',
  ),
  conformance(
    'clients/java-tools',
    `kafka-tools-acls kafka-tools-admin kafka-tools-checks kafka-tools-drives kafka-tools-quotas kafka-tools-records
     kafka-streams kafka-connect health-indicators`,
    'jvm',
  ),
  conformance(
    'clients/java-protocol',
    'java-fetching kafka-codec captures request-reply login-java login-kafkajs tls init avro-compatibility',
    'jvm',
    'kcat',
  ),
  conformance('clients/python', 'login-librdkafka serializers protobuf-descriptors cluster-python transactions-python', 'python'),
  conformance(
    'clients/javascript',
    'runtimes both-protocols compaction imports live-data cluster-node transactions-node',
    'kcat',
  ),
  conformance('clients/browser', 'mixed-group login-web', 'jvm', 'chromium'),
  conformance('clients/shells', 'shell-completion', 'shells'),
  conformance('clients/testssl', 'testssl', 'testssl'),
  javaClient,
  ...mainClients,
  // Its load takes more than a core, and a follower without CPU drops out of sync.
  alone(conformance('upgrade', 'upgrade', 'jvm')),
];

const postgresConnectors = conformance('postgres', 'postgres-source postgres-sink', 'postgres');

/** The connectors' tests that run on the distribution's PostgreSQL, and again on version 18. */
const postgresStages = [
  conformance(
    'postgres/faults',
    'postgres-server postgres-pipeline postgres-outbox postgres-kills postgres-migrations',
    'postgres',
  ),
  conformance('postgres/uses', 'postgres-example postgres-lake', 'postgres', 'chromium', 'micromamba', 'python'),
  postgresConnectors,
];

/** The first stage in this lane installs PostgreSQL 18 for the others. */
const onPostgres18 = (stage: Stage): Stage => ({
  ...stage,
  name: stage.name.replace('postgres', 'postgres-18'),
  needs: [...(stage.needs ?? []), 'micromamba'],
  lane: 'postgres-18',
});

const serverStages: readonly Stage[] = [
  onPostgres18(conformance('postgres/own', 'postgres-generated-columns postgres-failover', 'postgres')),
  ...postgresStages.map(onPostgres18).map(withEnv({ MILLRACE_POSTGRES_18: '1' })),
  conformance('kafka/differential', 'differential differential-acls differential-dead-letters differential-streams', 'jvm'),
  conformance('kafka/mirrors', 'mirror mirror-maker migration load-kafka', 'jvm'),
  conformance('kafka/databases', 'existing-kafka debezium', 'jvm', 'postgres', 'chromium'),
  conformance(
    's3/backup',
    's3-client backup-cli backup-tiered backup-cluster backup-secured backup-schedule',
    'micromamba',
    'chromium',
  ),
  conformance('s3/others', 'tiered-storage tiered-failover s3-sink s3-sink-pipeline', 'micromamba', 'kcat', 'python'),
  ...postgresStages,
  conformance('prometheus', 'prometheus', 'prometheus', 'postgres'),
  alone({
    name: 'acceptance',
    command: [node, 'test/fault/cluster/campaign.mjs', '--acceptance', '--seed', '1', '--clients', 'sdk,java', '--rate', '30'],
    count: byRuns,
    needs: ['clusterFaults', 'prometheus', 'micromamba'],
  }),
];

// Packages

const packageTests = (name: string, files: string, ...needs: OptionalTool[]) =>
  vitestStage(name, 'packages', filesIn('packages', files), ...needs);

/** Builds the packages, and then runs the stages in turn. On two shared cores, some take an hour. */
const onPackages = (...stages: readonly Stage[]): readonly Stage[] =>
  [check('package', node, 'tools/package.ts'), ...stages].map((stage) => ({
    ...stage,
    needs: ['micromamba', ...(stage.needs ?? [])],
    lane: 'packages',
    secondsMax: 7_200,
  }));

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

const rustArm64 = withEnv({
  ...crossLinker,
  CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER: 'qemu-aarch64-static -cpu neoverse-n1 -L /usr/aarch64-linux-gnu',
})({
  ...rustStage(
    'rust-arm64',
    ...[...withoutNode, '--lib', '--target', architectures.arm64.rustTarget, '--', ...arm64Tests],
    ...skipping(longRustTests, ...testsThatNeedKernel),
  ),
  needs: ['arm64'],
});

// The jobs

const slowIntegrationFiles = filesIn('integration', 'kafka/fetch sdk/damaged-batches sdk/producer sdk/unusual-batches');

/** The files of `npm test`. A newcomer waits for them, so together they may take about three minutes of CPU. */
const quickFiles = [
  ...shortFiles(/^(ts|packages)\//),
  'tools/stages/jobs.test.ts',
  ...shortFiles(/^test\/integration\/(groups\/coordinator|kafka|sdk|security|transactions)\//),
  ...filesIn('integration/websocket', 'fetch key-reads tables'),
  ...filesIn('e2e/node', 'declared-topics node sdk-live-data'),
  ...filesIn('e2e/cluster', 'read-committed sdk-groups sdk-transactions'),
  ...filesIn('e2e/security', 'visitor-sdk web-access'),
  ...filesIn('e2e', 'cli/readme cli/topics browser/example-page'),
  ...filesIn('conformance', 'kcat'),
].filter((path) => !slowIntegrationFiles.includes(path));

/** The long tests that CI runs: cheap ones that cover the data path and HTTP. */
const longFilesInCi = [
  ...filesIn('e2e/node', 'deletion.long fast-path-messages.long filters.long imports.long link.long'),
  ...filesIn('e2e/node', 'record-validation.long registry-api.long sealed-segments.long serializers.long'),
  ...filesIn('e2e/cluster', 'sdk-filters.long serializers.long'),
];

const filesWithSeed = [
  ...shortFiles(/^(ts|packages|tools|bench|test\/support|test\/integration)\//),
  ...longFiles(/fuzz\.long/),
  ...filesIn('conformance', 'kafka-codec differential-acls postgres-lake postgres-migrations'),
];

/** Randomized tests get four times their runs (test/support/random-runs.ts). */
const withMoreRuns = withEnv({ RANDOM_TEST_SCALE: process.env['RANDOM_TEST_SCALE'] ?? '4' });

/** What both CI and `npm run test:all` run. */
const commonStages = [
  rust,
  clippy,
  ...shortStages,
  ...libraryStages,
  ...mainClients,
  javaClient,
  linearizability,
  ...checks,
  ...counts,
];

export const jobs = {
  quick: () => [quickRust, ...withOnly([...shortStages, ...mainClients], (path) => quickFiles.includes(path)), ...quickChecks],
  check: () => [clippy, ...checks],
  ci: () => [...commonStages, ...withOnly(longStages, (path) => longFilesInCi.includes(path)), postgresConnectors],
  all: () =>
    [
      ...withOnly(longStages, (path) => !applicationFile.test(path)),
      ...commonStages,
      rustLong,
      ...otherRustStages,
      ...otherLibraryStages,
      ...otherCounts,
    ].map(withMoreRuns),
  applications: () => withOnly(longStages, (path) => applicationFile.test(path)),
  conformance: () => clientStages.map(withMoreRuns).map(takingHours),
  servers: () => serverStages.map(withMoreRuns).map(takingHours),
  // These decide whether a tag is published (.ci/release), so they must need no privileges.
  packages: () => [
    ...onPackages(packageTests('contents', 'contents libraries registry'), packageTests('arm64', 'arm64', 'arm64', 'chromium')),
    conformance('actionlint', 'actionlint', 'micromamba'),
  ],
  hosts: () =>
    onPackages(
      packageTests('systemd', 'install connect bad-day', 'debianContainer'),
      packageTests('runbooks', 'runbooks', 'debianContainer', 'postgres', 'faketime'),
      packageTests('load', 'load', 'jvm'),
    ),
  playbook: () => onPackages(packageTests('three-hosts', 'three-hosts', 'debianContainer')),
  emulators: () => [rustArm64, ...onPackages(packageTests('arm64-kernels', 'arm64-kernels', 'arm64', 'arm64Machine'))],
  // The other jobs use the seed 1.
  seeds: (seed) =>
    [
      rust,
      rustLong,
      ...withOnly([...shortStages, ...longStages, ...clientStages, ...serverStages], (path) => filesWithSeed.includes(path)),
    ]
      .filter(({ lane }) => lane !== 'postgres-18')
      .map(withMoreRuns)
      .map(withEnv({ TEST_SEED: seed, PROPTEST_RNG_SEED: seed })),
  'large-backup': () =>
    [vitestStage('large-backup', 'long', filesIn('integration/backup', 'size.long'))].map(withEnv({ BACKUP_TERABYTES: '200' })),
} as const satisfies Readonly<Record<string, Job>>;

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
export const sanitizerStages = withOnly(
  [...shortStages, ...longStages],
  (path) =>
    toolsOf(path).length === 0 &&
    (isLong(path)
      ? [...longFilesInCi, ...longFilesOfNativeMemory].includes(path)
      : /^(test\/(integration|e2e|fault\/crash)|examples)\//.test(path)),
);
