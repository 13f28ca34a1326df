// A transactor is a driver (../driver.mjs) with one transactional producer and one consumer. Its arguments are a list of
// addresses, and the library's settings for TLS and logging in, as JSON. Every command waits for its outcome, and fails after
// about 20 s.
//
// ```
//   init {id, timeoutMs}                     drops the producer without aborting, and starts a new one
//   begin, commit, abort
//   send {writes: [{topic, partition, key, value}]}
//   sendOffset {group, topic, offset}        adds a consumed offset of partition 0 to the transaction
//   committed {group, topic}                 the group's stable offset of partition 0, or -1
//   assign {topic, partitions, isolation}    starts a new consumer at the beginning of that many partitions
//   poll                                     the records that have arrived: [{partition, offset, value}]
// ```
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { loadBuilt } from '../built.mjs';
import { Driver } from '../driver.mjs';

/** @type {typeof import('../../../bench/peers/installed.js')} */
const { installed, installedJarsOf, installedKafkaPython } = await loadBuilt('bench/peers/installed.js');

/** @typedef {{ topic: string, partition: number, key: string | null, value: string | null }} Write */
/** @typedef {{ partition: number, offset: number, value: string }} Polled */

const at = (/** @type {string} */ path) => fileURLToPath(new URL(`../../conformance/${path}`, import.meta.url));
const smallJvm = ['-Xmx128m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData'];

/** @param {string} pins The folder that pins the client's jars. */
async function installJava(pins) {
  const jars = join(await installedJarsOf(at(pins)), '*');
  const sources = [at('java/Lines.java'), at('java/Transactor.java')];
  const classes = await installed(`transactor-for-${pins}.classes`, [...sources, at(`${pins}/checksums.txt`)], async (home) => {
    await promisify(execFile)('javac', ['-Xlint:-options', '-d', home, '-cp', jars, ...sources]);
  });
  return ['java', ...smallJvm, '-cp', `${classes}:${jars}`, 'Transactor'];
}

const installers = {
  sdk: async () => [process.execPath, at('clients/sdk-transactor.mjs')],
  java: () => installJava('java'),
  /** A client from before KIP-890, which adds partitions itself and keeps its epoch. */
  'java-classic': () => installJava('java-classic'),
  librdkafka: async () => [await installedKafkaPython(), '-B', at('python-kafka/transactor.py')],
};

/**
 * Downloads and compiles whatever a library's transactor needs, and returns a function that starts one.
 * @param {keyof typeof installers} library
 * @returns {Promise<(addresses: string, options?: import('../driver.mjs').DriverOptions & { login?: object }) => Driver>}
 */
export async function installTransactor(library) {
  const [command = '', ...args] = await installers[library]();
  return (addresses, options) => new Driver(command, [...args, addresses, JSON.stringify(options?.login ?? {})], {}, options);
}
