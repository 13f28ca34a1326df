// The `--help` text of the tool scripts, available before anything is installed or built. start and bench print their own.

const resume = '  --resume         continue the last run: leave out what has passed, whatever has changed since';

const stages = `  --only STAGE     run only this stage; e2e selects e2e/node, e2e/cli and so on (may be repeated)
  --filter PATTERN run only tests whose names match
  --concurrency N  run at most N stages at once
${resume}`;

const campaign = `  --seed S         random seed (default: a new one each time, which is printed)
  --seconds N      how long to run (default: 60)
  --target NAME    run only this target (may be repeated)
${resume}`;

/** @type {Readonly<Record<string, { readonly text: string, readonly example: string }>>} */
const usages = {
  cluster: {
    text: `Runs a cluster of three nodes on this machine until Ctrl-C: Kafka on ports 9092 to 9094, gateways on 9080 to 9082.\n
  restart          start the nodes of the running cluster that are down
  --data DIR       folder for the nodes' data, logs and pid files (default: cluster-data)
  --host ADDRESS   loopback address to listen on (default: 127.0.0.1)

Other options go to millrace start. Each node has one shard unless --shards is given.`,
    example: 'npm run cluster -- --shards 2',
  },
  example: {
    text: `Runs an example with temporary nodes.

  NAME    a folder of examples/ (default: market)
  --list  lists the examples`,
    example: 'npm run example -- clickstream',
  },
  build: {
    text: `Installs dependencies and builds whatever is out of date.\n
  --incremental  from now on, recompile only what a Rust edit changed; bench, qualify, soak and package still use the optimized addon
  --optimized    from now on, compile the addon as it is shipped (the default)`,
    example: 'npm run build -- --incremental',
  },
  check: {
    text: `Runs the static checks: formatting, types, import rules, unused exports, repository rules, licenses and clippy.\n\n${stages}`,
    example: 'npm run check -- --only types --only tidy',
  },
  test: {
    text: `Runs the quick tests: the static checks, the unit tests, and a few with real nodes, a Kafka client and a browser.\n
  --job NAME       run another job, such as ci or packages; CONTRIBUTING.md lists them
${stages}`,
    example: 'npm test -- --job ci --only integration --filter "resume"',
  },
  'test:all': {
    text: `Runs every test of the broker, the SDK and the command line. It takes about two hours on two cores.\n\n${stages}`,
    example: 'npm run test:all -- --resume',
  },
  conformance: { text: `Runs third-party clients against real nodes.\n\n${stages}`, example: 'npm run conformance' },
  sim: {
    text: `Runs crash tests with simulated disks, crash images of real disks and killed processes.\n
${campaign}\n
With --target cluster, injects faults into a real cluster; docs/internals/testing.md lists its options.
With --target nodes, simulates whole clusters (docs/internals/simulator.md), and takes these options too:\n
  --runs N         stop after N seeds
  --timeline       print every fault and every line that a node logs
  --plan FILE      run a saved plan instead of a seed
  --workload NAME  run only the directed plans and the seeds that have this workload, such as access or transactions
  --keep-going     go on after a failure, without shrinking
  --shrink-runs N  the most runs that shrinking may take (default: 40)`,
    example: 'npm run sim -- --target crashes --seconds 10',
  },
  fuzz: { text: `Fuzzes every decoder with arbitrary bytes.\n\n${campaign}`, example: 'npm run fuzz -- --seconds 20' },
  seeds: { text: `Runs the randomized tests with a new seed, or with TEST_SEED.\n\n${stages}`, example: 'npm run seeds' },
  mutants: {
    text: `Runs mutation tests: applies one bug at a time to a copy of the sources and expects a test to fail.\n
  --check          only verify that the mutant table matches the sources
${campaign.replace('default: 60', 'default: until all mutants have run').replace('this target', 'the mutants with this in their name')}`,
    example: 'npm run mutants -- --seconds 60',
  },
  sanitize: {
    text: `Tests the native binding under AddressSanitizer, including worker threads.\n\n${stages}`,
    example: 'npm run sanitize',
  },
  package: {
    text: `Writes the release to dist/release: a tarball, a .deb and an npm package of the broker, and the client libraries' npm packages.
The tarball and the .deb include Node.js, which is pinned by hash in packaging/. Downloading it for x64 needs micromamba.
An x64 machine also builds for arm64 if it has the cross compiler, and otherwise says how to install that.\n
  --update-node             first pin the newest build of Node.js and of its libraries
  --allow-unsupported-node  include it even if it is past its end of life`,
    example: 'npm run package',
  },
  'api-reference': {
    text: `Writes the API reference of the published npm packages as static HTML.

  FOLDER  where to write it (default: dist/api-reference)`,
    example: 'npm run api-reference',
  },
  qualify: {
    text: `Measures this host, compares Millrace with Apache Kafka on the same drives, and writes a report and a hardware profile
for a pull request. It takes about half an hour, saturates the drives, and leaves existing files unchanged.
Needs JDK 25 and Maven, but not root. See docs/operating/qualify.md.\n
  --data DIR[,DIR]  an existing directory on each drive
  --name NAME       the name of the report and the profile (default: the cores, memory, processor, filesystem and drives)
  --quick           a rehearsal of about five minutes, whose files go to bench/results and should not be quoted`,
    example: 'npm run qualify -- --data /mnt/nvme0,/mnt/nvme1 --name epyc-32-cores-2-nvme',
  },
  soak: {
    text: `Runs mixed load on three secured nodes, and checks that nothing is lost and that their memory stays flat.
Needs Java, Maven, kcat and Chromium.\n
  --seconds N      how long to run (default: 600; at least 300)
  --rate N         records written per second (default: 500)
  --directory DIR  where data and logs go; they are kept after a failure (default: target/scratch)`,
    example: 'npm run soak -- --seconds 3600',
  },
  generate: {
    text: 'Regenerates docs/generated, the protocol code and the types of the native addon.',
    example: 'npm run generate',
  },
};

/** @param {string} script */
export function usageOf(script) {
  const usage = usages[script];
  if (usage === undefined) return undefined;
  const call = script === 'test' ? 'npm test' : `npm run ${script}`;
  return `usage: ${call} [-- OPTIONS]\n\n${usage.text}\n\nexample: ${usage.example}\n`;
}
