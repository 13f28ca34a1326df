import { connect } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { expectValidationOnEveryPath, validatedConfigs } from '../../support/registry/schema-validation.js';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test("every produce path accepts only IDs that are registered under the topic's subject", async () => {
  const node = await startNode(await newDirectory(), smallInternalTopics);
  const client = await connect(node.url);
  onTestFinished(() => client.destroy());
  const kafka = await KafkaSocket.open(node.kafka);
  onTestFinished(() => kafka.close());
  await client.admin.createTopic('validated', { partitions: 1, configs: validatedConfigs });
  await expectValidationOnEveryPath(node.url, client, kafka);
  expect(totalOf('millrace_gateway_schema_validations_total', await metricsOf(node.url), 'result="invalid"')).toBe(12);
});
