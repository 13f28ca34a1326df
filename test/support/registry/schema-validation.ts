import type { Client } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { expect } from 'vitest';
import { batchAt, ImportedLog, produceByKafka } from '../imports.js';
import type { KafkaSocket } from '../kafka/socket.js';
import { rest } from '../security/web-clients.js';
import { avroRecord, RegistryRest } from './rest.js';

export const validatedConfigs = { 'confluent.value.schema.validation': 'true' };

/** A value in Confluent's wire format. The ID must be below 128. */
export const withSchemaId = (id: number) => String.fromCharCode(0, 0, 0, 0, id);

/** Writes to the empty topic `validated` over every path, and returns the ID that it has registered for it. */
export async function expectValidationOnEveryPath(url: string, client: Client, leader: KafkaSocket): Promise<number> {
  const topic = 'validated';
  const registry = new RegistryRest(url);
  const producer = client.producer({ compression: 'gzip' });
  const transactional = client.producer({ transactionalId: topic });
  const byKafka = (value: string) => produceByKafka(leader, topic, batchAt(0, value));
  const byRest = (value: string) => rest(url, undefined, `POST /api/v1/topics/${topic}/records`, { records: [{ value }] });
  const inTransaction = (value: string) => transactional.transaction((transaction) => transaction.send({ topic, value }));
  const expectRejected = async (value: string, reason: string) => {
    expect(await byKafka(value)).toMatchObject({
      errorCode: kafkaErrors.INVALID_RECORD.code,
      errorMessage: expect.stringContaining(reason),
    });
    await expect(producer.send({ topic, value })).rejects.toThrow(reason);
    await expect(inTransaction(value)).rejects.toThrow(reason);
    expect(JSON.stringify(await byRest(value))).toContain(reason);
  };

  await expectRejected('plain', 'has no schema ID');
  await expectRejected(withSchemaId(99), 'schema ID 99, which is not registered');
  const { id, guid } = await registry.register('other-value', avroRecord('A'));
  const value = withSchemaId(id);
  await expectRejected(value, 'not registered under the subject validated-value');

  await registry.register('validated-value', avroRecord('A'));
  await byKafka(value);
  await byRest(value);
  await producer.send({ topic, value: null });
  await producer.send({ topic, value: 'x', headers: { __value_schema_id: Buffer.from(`01${guid.replaceAll('-', '')}`, 'hex') } });
  await inTransaction(value);
  const stored = await new ImportedLog(client, topic).records('read_uncommitted');
  expect(stored).toEqual([value, value, null, 'x', value].map((each, offset) => `${offset}:${each}`));
  return id;
}
