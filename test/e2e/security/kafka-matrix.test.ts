import { apis } from '@millrace/protocol/kafka/apis';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { kafkaCases } from '../../support/security/kafka-cases.js';
import { testKafkaMatrix } from './kafka-matrix.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('every API has a case for each of its versions', () => {
  const topic = { name: '', topicId: noTopicId };
  const names = { group: '', consumerGroup: '', shareGroup: '', transactionalId: '', doomedGroup: '' };
  const cases = kafkaCases({ ...names, topic, doomedTopics: [topic, topic], newTopics: ['', ''] });
  const covered = new Set(cases.flatMap(({ api, versions }) => versions.map((version) => `${api.name} ${version}`)));
  // Every client of these tests logs in with the SASL APIs before it has any ACL.
  const all = apis
    .filter(({ name }) => !name.startsWith('Sasl'))
    .flatMap(({ name, served: [first, last] }) =>
      Array.from({ length: last - first + 1 }, (_, index) => `${name} ${first + index}`),
    );
  expect(all.filter((each) => !covered.has(each))).toEqual([]);
});

// With one shard, every fetch is eligible for the fast path.
testKafkaMatrix(['--shards', '1']);
