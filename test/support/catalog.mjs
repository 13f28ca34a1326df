import { randomBytes } from 'node:crypto';
import { encodeRecords } from '#ts/cluster/metadata/records/record';
import { logDefaults } from '#ts/model/config/topic-settings';

/** @typedef {import('../../ts/native/log.js').Topic} Topic */

/**
 * Creates topics as a controller would, for a test that runs stores without one. Topics that recovery found are left as they are.
 * This takes the directory's metadata log, so call it only once for each time that the directory is opened.
 * @param {import('../../ts/native/log.js').DataDirectory} directory
 * @param {readonly { name: string, partitions: number, settings?: Partial<Topic['settings']> }[]} wanted
 * @returns {readonly Topic[]}
 */
export function ensureTopics(directory, wanted) {
  const known = new Map(directory.topics().map((topic) => [topic.name, topic]));
  const topics = wanted.map(
    ({ name, partitions, settings }) =>
      known.get(name) ?? { id: randomBytes(16).toString('hex'), name, partitions, settings: { ...logDefaults, ...settings } },
  );
  const added = topics.filter(({ name }) => !known.has(name));
  if (added.length > 0) commit(directory, added);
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

/** @param {import('../../ts/native/log.js').DataDirectory} directory @param {readonly Topic[]} topics */
function commit(directory, topics) {
  const records = topics.map(({ id, ...topic }) => ({
    type: /** @type {const} */ ('topic-created'),
    topicId: /** @type {import('@millrace/protocol/ids').TopicId} */ (id),
    ...topic,
  }));
  const taken = directory.takeConsensus();
  if (!taken.ok) throw new Error(taken.error.message);
  const log = taken.value;
  log.campaign();
  const proposed = log.propose(encodeRecords(records));
  log.processReady();
  const failure = proposed.ok ? log.close() : proposed.error;
  if (failure !== undefined) throw new Error(failure.message);
}
