export interface Target {
  readonly name: string;
  /**
   * The command to run, to which `--seed S --seconds N` is appended. Its last line must be "N run, N failed".
   */
  command(usesTestBuild: boolean): Command;
  /** The target runs only when `--target` names it. `npm run test:all` covers it with a stage of its own. */
  readonly isOptIn?: boolean;
}

type Command = readonly [string, ...string[]];

export interface Campaign {
  /** The name of the npm script. */
  readonly name: string;
  readonly targets: readonly Target[];
}

// These names match native/src/testing/fuzz/mod.rs, which tests that each target has seeds and a libFuzzer file.
const fuzzTargets = [
  ...[
    'batch_header',
    'canary',
    'checkpoint',
    'compaction',
    'consensus_log',
    'framing',
    'identity',
    'journal_recovery',
    'kafka_bodies',
    'leader_epochs',
    'metadata_journal',
  ],
  ...['offset_index', 'produce_messages', 'producer_state', 'records', 'replication_frames', 'segment_recovery', 'superblock'],
  ...['tls_handshake', 'websocket'],
].map(fuzzTarget);

function fuzzTarget(name: string): Target {
  return example(name, 'fuzz_slice', '--target', name);
}

/** A target that runs a Cargo example of the native crate with the given arguments. */
function example(name: string, program: string, ...args: readonly string[]): Target {
  const options = ['--quiet', '--locked', '--no-default-features', '--features', 'testing', '--example', program];
  const release = (usesTestBuild: boolean) => (usesTestBuild ? [] : ['--release']);
  return { name, command: (usesTestBuild) => ['cargo', 'run', ...release(usesTestBuild), ...options, '--', ...args] };
}

function script(name: string, path: string): Target {
  return { name, command: () => [process.execPath, path] };
}

/** Fuzzes the TypeScript decoders of Kafka requests. */
const kafkaRequests = script('kafka_requests', 'tools/fuzz-kafka.ts');

const simTargets: readonly Target[] = [
  // The real store on a simulated disk: power cuts at every kind of boundary, kills, and crashes during recovery.
  example('crashes', 'sim', '--target', 'crashes'),
  // Whole nodes and their clients on simulated machines, under every kind of fault.
  script('nodes', 'test/simulation/campaign.mjs'),
  // Kills a node at any moment, also during recovery, and inspects its directory.
  script('kill', 'test/fault/crash/kill/campaign.mjs'),
  // Kills a whole node under load from the SDK.
  script('node-kill', 'test/fault/crash/node/campaign.mjs'),
  // Checks the crash images that a power cut could have left of real runs on the real disk.
  example('images', 'images'),
  // The same, but real nodes produce and recover the images.
  example('shipped-images', 'images', '--binary', 'node_modules/.bin/millrace'),
  // Real nodes in network namespaces, under load from three client libraries. It needs root, Java and Python.
  { ...script('cluster', 'test/fault/cluster/campaign.mjs'), isOptIn: true },
];

export const campaigns: readonly Campaign[] = [
  { name: 'sim', targets: simTargets },
  { name: 'fuzz', targets: [...fuzzTargets, kafkaRequests] },
];
