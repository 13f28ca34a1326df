import { randomBytes } from 'node:crypto';
import { encodeRecords } from '#ts/cluster/metadata/records/record';
import { reduceStored } from '#ts/cluster/raft/metadata-replica';
import { logDefaults } from '#ts/model/config/topic-settings';

/**
 * @typedef {import('../../ts/native/raft.js').Consensus} Consensus
 * @typedef {import('../../ts/cluster/metadata/image.js').TopicImage['settings']} Settings
 * @typedef {{ id: import('@millrace/protocol/ids').TopicId, name: string, partitions: number, settings: Settings }} Topic
 */

/**
 * The topics in a metadata log.
 * @param {Consensus} log
 * @returns {readonly Topic[]}
 */
export function topicsIn(log) {
  const stored = reduceStored([log.snapshot(), ...log.entries()]);
  if (!stored.ok) throw new Error(JSON.stringify(stored.error));
  const topics = [...stored.value.image.topics.values()];
  return topics.map(({ topicId, name, partitions, settings }) => ({
    id: topicId,
    name,
    partitions: partitions.length,
    settings,
  }));
}

/**
 * The topics of a directory that no controller runs on. This takes the directory's metadata log.
 * @param {import('../../ts/native/log.js').DataDirectory} directory
 */
export function topicsOf(directory) {
  const log = takeLog(directory);
  const topics = topicsIn(log);
  log.release();
  return topics;
}

/** @param {import('../../ts/native/log.js').DataDirectory} directory */
function takeLog(directory) {
  const taken = directory.takeConsensus();
  if (!taken.ok) throw new Error(taken.error.message);
  return taken.value;
}

/**
 * Creates topics as a controller would, for a test that runs stores without one. Topics that exist are left as they are.
 * This takes the directory's metadata log, so call it only once for each time that the directory is opened.
 * @param {import('../../ts/native/log.js').DataDirectory} directory
 * @param {readonly { name: string, partitions: number, settings?: Partial<Topic['settings']> }[]} wanted
 * @returns {readonly Topic[]}
 */
export function ensureTopics(directory, wanted) {
  const log = takeLog(directory);
  const known = new Map(topicsIn(log).map((topic) => [topic.name, topic]));
  const newId = () => /** @type {Topic['id']} */ (randomBytes(16).toString('hex'));
  const topics = wanted.map(
    ({ name, partitions, settings }) =>
      known.get(name) ?? { id: newId(), name, partitions, settings: { ...logDefaults, ...settings } },
  );
  const added = topics.filter(({ name }) => !known.has(name));
  if (added.length > 0) commit(log, added);
  else log.release();
  return topics;
}

/**
 * Like `ensureTopics`, for one topic.
 * @param {import('../../ts/native/log.js').DataDirectory} directory
 * @param {string} name
 * @param {number} partitions
 * @param {Partial<Topic['settings']>} settings
 */
export function ensureTopic(directory, name, partitions, settings = {}) {
  return /** @type {Topic} */ (ensureTopics(directory, [{ name, partitions, settings }])[0]);
}

/** @param {Consensus} log @param {readonly Topic[]} topics */
function commit(log, topics) {
  const records = topics.map(({ id, ...topic }) => ({ type: /** @type {const} */ ('topic-created'), topicId: id, ...topic }));
  log.campaign();
  const proposed = log.propose(encodeRecords(records));
  log.processReady();
  const failure = proposed.ok ? log.close() : proposed.error;
  if (failure !== undefined) throw new Error(failure.message);
}
