import { join } from 'node:path';
import { benchFolder } from '../harness/bench-folder.js';
import { fetchJars } from './jars.js';
import type { Peer } from './outcome.js';
import { runTool } from './tool.js';

const compileSecondsMax = 120;

/** Compiles a Kafka Streams program ahead of time, so that its start does not include the compiler. Returns its class path. */
export function compileKafkaStreams(cache: string, source: string, classes: string): Peer<string> {
  const jars = join(cache, 'kafka-streams');
  const failure =
    fetchJars(join(benchFolder, '../test/conformance/streams'), jars) ??
    runTool('javac', ['-d', classes, '-cp', `${jars}/*`, join(benchFolder, source)], { secondsMax: compileSecondsMax });
  return failure === undefined ? { value: `${classes}:${jars}/*` } : { unavailable: `no Kafka Streams: ${failure}` };
}
