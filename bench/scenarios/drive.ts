// Counts what a node writes to its drive, at a loop device that it has to itself. It needs root. The cases are in drive/.
// ```
// node dist/bench/scenarios/drive.js --directory DIR --cache target/peers --case "16 partitions 128 KiB,production zstd" \
//   [--quick] [--filesystem ext4|xfs] [--mb-per-s 60] [--topic-config KEY=VALUE] [-- NODE_OPTIONS]
// ```
// `--quick` makes one run of the usual size.
import { mkdtempSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement } from '../harness/scenario.js';
import { removeScratch } from '../harness/scratch.js';
import { kafkaJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';
import { measureLimited } from './drive/limited.js';
import { measureProduction } from './drive/production.js';
import type { Setup } from './drive/setup.js';

// Exiting kills the servers, which would otherwise keep their drives busy.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.on(signal, () => process.exit(128 + constants.signals[signal]));

const context = parseScenarioContext({ filesystem: 'ext4', 'mb-per-s': '60' });
const { filesystem, 'mb-per-s': megabytesPerSecond } = context.own;
const cases = context.case.split(',');
const jars = kafkaJars(context.cache);
if (isAvailable(jars)) {
  const setup: Setup = {
    context: { ...context, directory: mkdtempSync(join(context.directory, 'drive-')) },
    jars: jars.value,
    filesystem,
    startNode: (data, ...options) => startMillrace(data, ...options, ...context.nodeOptions),
  };
  const production = cases.filter((name) => name.startsWith('production '));
  const limited = cases.filter((name) => !production.includes(name));
  if (limited.length > 0) await measureLimited(setup, limited, Number(megabytesPerSecond) * 1e6);
  if (production.length > 0) await measureProduction(setup, production);
  removeScratch(setup.context.directory);
} else for (const name of cases) printMeasurement('drive', name, { unavailable: jars.unavailable });
