import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { password, startSecuredNode } from '../support/security/secured-node.js';
import { KafkaTools, killKafkaTools, writeTempFile } from './kafka-tools.js';

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killKafkaTools);

test("the ACLs of kafka-acls --producer and --consumer are what Java's clients need, until they are removed", async () => {
  const { kafka, listeners } = await startSecuredNode(['--group-initial-rebalance-delay-ms', '0']);
  const [secured, anonymous] = [new KafkaTools(kafka), new KafkaTools(listeners[1] ?? '')];
  const asAdmin = await writeTempFile(`security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="${password}";
`);
  const acls = (...args: readonly string[]) => secured.expectSuccess('kafka-acls', ['--command-config', asAdmin, ...args]);
  const patterns = ['--topic', 'public-', '--group', 'public-', '--resource-pattern-type', 'prefixed'];
  const roles = ['--allow-principal', 'User:ANONYMOUS', '--producer', '--consumer', ...patterns];
  await acls('--add', ...roles);
  expect(await acls('--list', '--topic', 'public-news', '--resource-pattern-type', 'match')).toContain(
    '(principal=User:ANONYMOUS, host=*, operation=WRITE, permissionType=ALLOW)',
  );
  await anonymous.expectSuccess('kafka-console-producer', ['--topic', 'public-news'], 'hello\n');
  const reading = ['--topic', 'public-news', '--group', 'public-readers', '--from-beginning', '--max-messages', '1'];
  expect(await anonymous.expectSuccess('kafka-console-consumer', reading)).toContain('hello');
  await acls('--remove', '--force', ...roles);
  const { out, errors } = await anonymous.run('kafka-verifiable-producer', ['--topic', 'public-news', '--max-messages', '1']);
  expect(out + errors).toMatch(/(Topic|Cluster)AuthorizationException/);
});
