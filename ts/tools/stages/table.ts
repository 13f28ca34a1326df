import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { campaigns } from './campaigns.js';
import type { OptionalTool } from './optional-tools.js';
import { root } from './spawn-stage.js';
import type { Stage } from './stage.js';
import { byCargo, byExitCode, byMutants, byRuns, byVitest } from './tally.js';

const sourceFolders = ['ts', 'test', 'bench'].filter((folder) => existsSync(join(root, folder)));

const bin = (name: string) => `node_modules/.bin/${name}`;
const vitest = (...projects: string[]) => [bin('vitest'), 'run', ...projects.map((name) => `--project=${name}`)] as const;
const cargo = (subcommand: string, ...args: string[]): readonly [string, ...string[]] => [
  'cargo',
  subcommand,
  '--manifest-path',
  'native/Cargo.toml',
  ...args,
];

/** Without optimization, the stack frames of the loom models overflow their threads' small stacks. */
const smallFrames = ['--config', 'profile.dev.package.millrace-native.opt-level=1'];

/** The stages of `npm run check`, fastest first. */
export const checkStages: readonly Stage[] = [
  { name: 'format', command: [bin('biome'), 'ci', '--error-on-warnings', '.'], count: byExitCode },
  { name: 'types', command: [bin('tsc'), '-p', 'tsconfig.json'], count: byExitCode },
  // The console is checked separately, because a browser has different globals from Node.
  { name: 'types-console', command: [bin('tsc'), '-p', 'config/tsconfig.console.json'], count: byExitCode },
  {
    name: 'imports',
    command: [bin('depcruise'), '--config', 'config/dependency-cruiser.mjs', ...sourceFolders],
    count: byExitCode,
  },
  { name: 'dead-exports', command: [bin('knip'), '--config', 'config/knip.json'], count: byExitCode },
  { name: 'tidy', command: [process.execPath, 'dist/tools/tidy.js'], count: byExitCode },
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
  {
    name: 'clippy-core',
    command: cargo(
      'clippy',
      '--locked',
      '--no-default-features',
      '--features',
      'testing',
      '--all-targets',
      '--',
      '-D',
      'warnings',
    ),
    count: byExitCode,
    needs: 'clippy',
  },
  {
    name: 'clippy-node',
    command: cargo('clippy', '--locked', '--all-targets', '--', '-D', 'warnings'),
    count: byExitCode,
    needs: 'clippy',
  },
];

const testStages: readonly Stage[] = [
  {
    name: 'rust',
    command: cargo('test', '--locked', '--no-default-features', '--features', 'testing'),
    count: byCargo,
    filter: (pattern) => [pattern],
    secondsMax: 900,
  },
  {
    name: 'loom',
    command: cargo('test', '--locked', '--no-default-features', '--features', 'loom', '--lib', ...smallFrames, 'loom'),
    count: byCargo,
  },
  {
    name: 'typescript',
    command: vitest('unit', 'integration', 'e2e', 'crash', 'long'),
    partlyNeeds: 'uwebsockets',
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
  },
  {
    name: 'browser',
    command: vitest('browser'),
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
    needs: 'chromium',
    secondsMax: 300,
  },
  {
    name: 'disk',
    // A private mount namespace removes its mounts however the stage ends.
    command: ['unshare', '--mount', ...vitest('disk')],
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
    needs: 'disks',
    secondsMax: 300,
  },
  {
    name: 'network',
    command: ['unshare', '--net', ...vitest('network')],
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
    needs: 'lines',
    secondsMax: 300,
  },
];

/** Tests of Kafka clients other than the Java client. */
const kafkaClients = ['kcat', 'kafkajs', 'platformatic', 'both-protocols', 'broken-input', 'anomalies'].map(testFile);
const javaClients = ['kafka-codec', 'java', 'authentication'].map(testFile);
const pythonClients = ['confluent-kafka', 'aiokafka', 'kafka-python'].map(testFile);
const goClients = ['franz-go', 'sarama', 'kafka-go', 'kafka-exporter'].map(testFile);
const kafkaTools = ['kafka-tools-admin', 'kafka-tools-checks', 'kafka-tools-records'].map(testFile);

function testFile(name: string): string {
  return `test/conformance/${name}.test.ts`;
}

function conformanceStage(name: string, files: readonly string[], needs: OptionalTool): Stage {
  return {
    name,
    command: [...vitest('conformance'), ...files],
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
    needs,
    secondsMax: 600,
  };
}

/** The conformance stages that every `npm test` runs: third-party clients, and clients written from the documentation alone. */
const clientStages: readonly Stage[] = [
  conformanceStage('conformance', [testFile('python')], 'python'),
  conformanceStage('kafka-clients', kafkaClients, 'kcat'),
  conformanceStage('kafka-java', javaClients, 'jvm'),
];

/** The stages of `npm run conformance`: all third-party clients and Kafka's command-line tools. */
export const conformanceStages: readonly Stage[] = [
  ...clientStages,
  conformanceStage('kafka-python', pythonClients, 'python311'),
  conformanceStage('kafka-go', goClients, 'go'),
  conformanceStage('kafka-tools', kafkaTools, 'jvm'),
  conformanceStage('differential', [testFile('differential')], 'jvm'),
  conformanceStage('kafka-static-members', [testFile('static-members')], 'jvm'),
  conformanceStage('kafka-frameworks', ['kafka-streams', 'kafka-connect', 'mirror-maker'].map(testFile), 'jvm'),
  conformanceStage('prometheus', [testFile('prometheus')], 'prometheus'),
  conformanceStage('captures', [testFile('captures')], 'jvm'),
];

/** Counts the operations that a node performs for a fixed workload, and fails if any count exceeds its baseline. */
const countStage: Stage = {
  name: 'counts',
  command: [process.execPath, 'dist/bench/counts/counts.js'],
  count: byRuns,
  secondsMax: 180,
};

/** The stages of `npm test`: the checks, all tests, and a short slice of every campaign. */
export const allStages: readonly Stage[] = [
  ...checkStages,
  ...testStages,
  countStage,
  ...clientStages,
  ...slices(),
  mutantSlice(),
];

// Runs as many mutants as can start within the time limit, which is two or three if the tests are already compiled.
function mutantSlice(): Stage {
  const command = [process.execPath, 'dist/tools/mutants.js', '--seed', '1', '--seconds', '45'] as const;
  return { name: 'mutants', command, count: byMutants, secondsMax: 900 };
}

function slices(): readonly Stage[] {
  return campaigns
    .filter(({ sliceSeconds }) => sliceSeconds !== undefined)
    .map(({ name, sliceSeconds, count }) => ({
      name,
      command: [
        process.execPath,
        'dist/tools/campaign.js',
        name,
        '--unoptimized',
        '--seed',
        '1',
        '--seconds',
        String(sliceSeconds),
      ],
      count,
    }));
}
