import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { respondToAll } from './lines.mjs';

// The kafkajs driver for test/conformance/login-suite.ts. Arguments: the directory where kafkajs is installed, and the broker
// address.

const [home = '', address = ''] = process.argv.slice(2);
const { Kafka, logLevel, Partitioners } = createRequire(join(home, 'package.json'))('kafkajs');

/** @type {any} */
let producer;

await respondToAll({
  async open({ mechanism, name, secret, ca, identity }) {
    const oauthBearerProvider = async () => ({ value: secret });
    const sasl = mechanism && { mechanism: mechanism.toLowerCase(), username: name, password: secret, oauthBearerProvider };
    const pem = identity && readFileSync(identity);
    const ssl = ca && { ca: readFileSync(ca), key: pem, cert: pem };
    const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, sasl, ssl, reauthenticationThreshold: 1000 });
    producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  },
  async send({ topic }) {
    await producer.connect();
    await producer.send({ topic, messages: [{ value: 'value' }] });
  },
  close: () => producer.disconnect(),
});
