import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { randomLoopbackHost } from '../../tools/temporary-postgres.js';
import { TestAuthority } from '../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { TestDatabase } from '../support/postgres/database.js';
import { type ServerOptions, startServer } from '../support/postgres/server.js';
import { SteppedSource, validateSource } from '../support/postgres/stepped-source.js';

// Tests of the PostgreSQL source that each need a server of their own.

removeDirectoriesAfterwards();

const patiently = { timeout: 90_000, interval: 200 };

async function newDatabase(options: ServerOptions = {}): Promise<TestDatabase> {
  const server = await startServer(options);
  onTestFinished(() => server.remove());
  return TestDatabase.create(server, 'CREATE TABLE items (id integer PRIMARY KEY, body text); INSERT INTO items VALUES (0)');
}

test('validation explains a wrong wal_level, too few slots and missing TLS', async () => {
  const { sourceConfig } = await newDatabase({ settings: { wal_level: 'replica', max_replication_slots: '1' } });
  expect(await validateSource(sourceConfig)).toEqual({
    'database.hostname': expect.stringContaining('ALTER SYSTEM SET wal_level = logical'),
    'slot.name': expect.stringContaining('Raise max_replication_slots'),
  });
  expect(await validateSource({ ...sourceConfig, 'database.sslmode': 'require' })).toHaveProperty(['database.sslmode']);
});

test('captures over TLS with a client certificate, and verifies the authority and the host', async () => {
  const authority = new TestAuthority();
  const [host, otherHost] = [randomLoopbackHost(), randomLoopbackHost()];
  const { cert, key } = authority.issue({ hosts: [host] });
  const logins = 'host all postgres all scram-sha-256\nhostssl all capturer all cert\n';
  const database = await newDatabase({
    host,
    settings: { ssl: 'on', ssl_ca_file: 'ca.crt', listen_addresses: `${host},${otherHost}` },
    files: { 'server.crt': cert, 'server.key': key, 'ca.crt': authority.ca, 'pg_hba.conf': logins },
  });
  await database.query('CREATE USER capturer SUPERUSER');
  const [own, foreign] = [await newDirectory(), await newDirectory()];
  authority.writeFiles(own, authority.issue({ subject: 'capturer' }));
  new TestAuthority('Other').writeFiles(foreign);
  const config = {
    ...database.sourceConfig,
    'database.user': 'capturer',
    'database.sslmode': 'verify-full',
    'database.sslrootcert': join(own, 'ca.pem'),
    'database.sslcert': join(own, 'cert.pem'),
    'database.sslkey': join(own, 'key.pem'),
  };
  const untrusted = { 'database.sslmode': expect.stringContaining('certificate') };
  expect(await validateSource({ ...config, 'database.sslrootcert': join(foreign, 'ca.pem') })).toEqual(untrusted);
  expect(await validateSource({ ...config, 'database.hostname': otherHost })).toEqual(untrusted);
  expect(await validateSource({ ...config, 'database.hostname': otherHost, 'database.sslmode': 'verify-ca' })).toEqual({});

  const source = new SteppedSource(database, config);
  await source.drain();
  await database.query('INSERT INTO items SELECT generate_series(1, 10000)');
  await source.drain();
  expect(source.rebuilt('items')).toHaveLength(10_001);
});

test('the connection outlives wal_sender_timeout under back-pressure', async () => {
  const database = await newDatabase({ settings: { wal_sender_timeout: '5s' } });
  const source = new SteppedSource(database);
  await source.drain();
  // More than the sockets can hold.
  await database.query(`INSERT INTO items SELECT n, repeat('x', 100000) FROM generate_series(1, 600) n`);
  await source.take(1);
  const blockedSenders = `
    SELECT FROM pg_stat_activity WHERE wait_event ILIKE 'WalSenderWriteData' AND now() - backend_start > '12 seconds'`;
  await expect.poll(() => database.query(blockedSenders), patiently).toHaveLength(1);
  await source.drain();
  expect(source.records).toHaveLength(601);
});

test('an invalidated slot fails the task', async () => {
  const database = await newDatabase({ settings: { max_slot_wal_keep_size: '0' } });
  const source = new SteppedSource(database);
  await source.drain();
  await source.stop();
  for (const id of [1, 2, 3]) await database.query(`INSERT INTO items VALUES (${id}); SELECT pg_switch_wal(); CHECKPOINT`);
  await expect(source.read()).rejects.toThrow(/was invalidated.*reset its offsets/);
});

test('the server can shut down while the source streams, and the source continues afterwards', async () => {
  const database = await newDatabase();
  const source = new SteppedSource(database);
  await source.drain();
  await database.query('INSERT INTO items VALUES (1)');
  await source.take(1);
  await Promise.all([expect(source.take(1)).rejects.toThrow('PostgreSQL'), database.server.shutDown()]);
  await source.stop();
  await database.server.restart();
  await database.query('INSERT INTO items VALUES (2)');
  await source.drain();
  expect(source.rebuilt('items')).toHaveLength(3);
});

test('validation rejects a server whose commits would wait for the connector as a synchronous standby', async () => {
  const { sourceConfig } = await newDatabase({
    settings: { synchronous_standby_names: 'ANY 1 (*)', synchronous_commit: 'local' },
  });
  expect(await validateSource(sourceConfig)).toEqual({
    'database.hostname': expect.stringContaining('synchronous_standby_names'),
  });
});
