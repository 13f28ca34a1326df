import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { configDefaults, defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { dist, sourceCondition } from '#paths';

// One project per kind of test. `npx vitest run FILE` finds the project of any file. Stages select projects
// by name (tools/stages/jobs.ts), and jobs.test.ts checks that every test file belongs to exactly one.

type Options = NonNullable<TestProjectInlineConfiguration['test']>;

const longTests = '**/*.long.test.ts';
const diskTests = 'test/fault/disk';

/** Loading extra certificates triples the time that Node takes to start, and only tests that run `npm install` need them. */
const withoutExtraCertificates = { NODE_EXTRA_CA_CERTS: '' };
const projectsThatDownload = ['conformance', 'packages'];

/** V8's cache of compiled code saves a third of the CPU that a node takes to start. The packages run as they do for their users. */
const compileCache = { NODE_COMPILE_CACHE: join(dist, 'compile-cache') };

/** Tests import the sources of our packages, so that most of them need no build. */
const ssr = { resolve: { conditions: [sourceCondition, 'node'] } };

const common: Options = {
  setupFiles: ['test/support/setup.ts'],
  // Keeps the transformed modules on disk. Each stage would otherwise transform the same sources again.
  fsModuleCache: true,
  // On a busy machine, a single attempt can take longer than the one second that `expect.poll` waits by default.
  expect: { poll: { timeout: 30_000 } },
};

function project(name: string, include: readonly string[], options: Options = {}): TestProjectInlineConfiguration {
  const exclude = [...configDefaults.exclude, '**/target/**', 'dist/**', ...(name.endsWith('long') ? [] : [longTests])];
  if (name === 'long') exclude.push(`${diskTests}/**`);
  const env = {
    KAFKA_JVM_PERFORMANCE_OPTS: '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC',
    ...(!projectsThatDownload.includes(name) && withoutExtraCertificates),
    ...(name !== 'packages' && compileCache),
  };
  // Time limits are generous: they end a hang, and do not judge speed on a busy machine.
  return {
    ssr,
    test: { name, include: [...include], exclude, env, ...common, testTimeout: 60_000, hookTimeout: 60_000, ...options },
  };
}

/**
 * The Vitest option that runs many test files in one process, because importing the sources takes longer than running most files.
 * A test must therefore undo its mocks and fake timers, and a helper must not register a hook when it is imported.
 */
const sharedProcesses = { isolate: false };

const testsIn = (...folders: readonly string[]) => folders.map((folder) => `${folder}/**/*.test.ts`);

export default defineConfig({
  test: {
    // One more than the cores, because tests that start a node spend about a third of their time waiting.
    maxWorkers: availableParallelism() + 1,
    projects: [
      project(
        'unit',
        [...testsIn('ts', 'packages', 'tools', 'bench', 'test/support'), 'test/fault/cluster/!(campaign).test.ts'],
        sharedProcesses,
      ),
      project('integration', testsIn('test/integration'), sharedProcesses),
      project('e2e', [...testsIn('test/e2e/!(browser)'), 'examples/*/*.test.mjs'], sharedProcesses),
      project('crash', testsIn('test/fault/crash')),
      // The first run compiles the simulator's addon in a hook.
      project('simulation', testsIn('test/simulation'), { testTimeout: 600_000, hookTimeout: 900_000 }),
      // Some of these use Chromium.
      project('long', [`{ts,packages,tools,bench,test}/${longTests}`], { testTimeout: 300_000 }),
      project('browser', testsIn('test/e2e/browser'), { ...sharedProcesses, fileParallelism: false }),
      // These need root. Their stages run in a private mount namespace.
      project('disk', testsIn(diskTests)),
      project('disk-long', [`${diskTests}/${longTests}`], { fileParallelism: false, testTimeout: 300_000 }),
      // Needs an empty network namespace, whose one throttled interface all files share.
      project('network', testsIn('test/fault/network'), { fileParallelism: false }),
      // Needs root. Only `npm run test:all` runs it.
      project('cluster-faults', ['test/fault/cluster/campaign.test.ts'], { testTimeout: 600_000 }),
      // Needs root and the output of `npm run package`.
      project('packages', testsIn('test/packages'), { fileParallelism: false, testTimeout: 300_000, hookTimeout: 900_000 }),
      // The first run installs the third-party clients in a hook.
      project('conformance', testsIn('test/conformance'), { testTimeout: 180_000, hookTimeout: 300_000 }),
    ],
  },
});
