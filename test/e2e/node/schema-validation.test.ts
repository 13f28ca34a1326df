import { connect } from '@millrace/client';
import { expect, onTestFinished, test } from 'vitest';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { expectValidationOnEveryPath, validatedConfigs } from '../../support/registry/schema-validation.js';
import { sharedNode } from '../../support/shared-nodes.js';

test("every produce path accepts only IDs that are registered under the topic's subject", async () => {
  const node = await sharedNode();
  const client = await connect(node.url);
  onTestFinished(() => client.destroy());
  const kafka = await KafkaSocket.open(node.kafka);
  onTestFinished(() => kafka.close());
  await client.admin.createTopic('validated', { partitions: 1, configs: validatedConfigs });
  const invalidCount = async () =>
    totalOf('millrace_gateway_schema_validations_total', await currentMetricsOf(node.url), 'result="invalid"');
  const before = await invalidCount();
  await expectValidationOnEveryPath(node.url, client, kafka);
  expect((await invalidCount()) - before).toBe(12);
});
