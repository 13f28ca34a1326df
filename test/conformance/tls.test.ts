import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { subjects, TestAuthority } from '../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { quickJava } from './java.js';
import { kcat, newNode, runKcat, runToExit } from './kafka-clients.js';
import { KafkaTools, killKafkaTools, writeTempFile } from './kafka-tools.js';

// librdkafka and the Java client against an SSL listener that requires client certificates.

removeDirectoriesAfterwards();
afterAll(killKafkaTools);
afterAll(killAll);

const authority = new TestAuthority();
const lines = Array.from({ length: 2000 }, (_, number) => `${number} ${'x'.repeat(number)}\n`).join('');

describe.each([
  ['ec', 'TLSv1.3'],
  ['rsa', 'TLSv1.2'],
] as const)('with an %s key', (keyType, version) => {
  const client = authority.issue({ subject: 'alice', keyType });
  let node: RunningNode;
  let ca: string;

  beforeAll(async () => {
    const files = await newDirectory();
    const tls = authority.writeFiles(files, authority.issue({ keyType }));
    node = await newNode(['--kafka', 'SSL://127.0.0.1:0', '--ssl-client-auth', 'required', ...tls]);
    ca = join(files, 'ca.pem');
  });

  test('kcat produces and consumes in a group, and is told when its certificate is missing', async () => {
    const anonymous = ['-X', 'security.protocol=ssl', '-X', `ssl.ca.location=${ca}`];
    const [cert, key] = [await writeTempFile(client.cert), await writeTempFile(client.key)];
    const tls = [...anonymous, '-X', `ssl.certificate.location=${cert}`, '-X', `ssl.key.location=${key}`];
    await kcat(node.kafka, [...tls, '-P', '-t', 'kcat'], lines);
    expect(await kcat(node.kafka, [...tls, '-G', 'group', '-o', 'beginning', '-c', '2000', '-q', 'kcat'])).toBe(lines);
    expect((await runKcat(node.kafka, [...anonymous, '-L', '-m', '2'])).errors).toMatch(/certificate required/);
  });

  test(`the Java client produces and consumes over ${version}, and fails at once without its certificate`, async () => {
    const tools = new KafkaTools(node.kafka);
    const anonymous = `security.protocol=SSL\nssl.enabled.protocols=${version}\nssl.truststore.type=PEM\nssl.truststore.location=${ca}\n`;
    const identity = `ssl.keystore.type=PEM\nssl.keystore.location=${await writeTempFile(client.key + client.cert)}\n`;
    const config = ['--command-config', await writeTempFile(anonymous + identity)];
    await tools.expectSuccess('kafka-console-producer', [...config, '--topic', 'java'], lines);
    const consume = [...config, '--topic', 'java', '--from-beginning', '--max-messages', '2000'];
    expect(await tools.expectSuccess('kafka-console-consumer', consume)).toBe(lines);
    const list = ['--command-config', await writeTempFile(anonymous), '--list'];
    expect(await tools.expectFailure('kafka-topics', list)).toMatch(/SSL handshake failed|Failed to process post-handshake/);
  });
});

test('the principal names that the tests expect for unusual subjects are those of Java', async () => {
  const program = fileURLToPath(new URL('java/Subjects.java', import.meta.url));
  const certificates = subjects.map(({ subject }) => authority.issue({ subject }).cert).join('');
  const { out } = await runToExit(spawn('java', [...quickJava, program]), certificates);
  expect(out.split('\n').slice(0, -1)).toEqual(subjects.map(({ name }) => name));
});
