// The prices, 2,000 a second. They come from an ordinary Kafka producer that knows nothing of Millrace, and pages show them live.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { allSymbols } from './model.mjs';

// KafkaJS sets a timer with a negative delay, whichever broker it talks to, and Node.js would print a warning about it.
process.removeAllListeners('warning');

const { KAFKA: brokers = '', KAFKA_CA: ca = '', MILLRACE_USER: username = '', MILLRACE_PASSWORD: password = '' } = process.env;
const kafka = new Kafka({
  brokers: brokers.split(','),
  ssl: { ca: readFileSync(ca) },
  sasl: { mechanism: 'scram-sha-256', username, password },
  retry: { initialRetryTime: 100, maxRetryTime: 500 },
  logLevel: logLevel.NOTHING,
});
// A state topic needs each key in the partition that Java's producer would choose, as this partitioner does.
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
const below = (/** @type {number} */ limit) => Math.floor(Math.random() * limit);
const quotes = allSymbols.map((symbol) => ({ symbol, open: 2000 + below(20_000), drift: 0 }));

function move(/** @type {(typeof quotes)[number]} */ quote) {
  quote.drift = 0.999 * quote.drift + (Math.random() - 0.5) / 300;
  const value = { price: Math.round(quote.open * (1 + quote.drift)), open: quote.open, time: Date.now() };
  return { key: quote.symbol, value: JSON.stringify(value) };
}

await producer.connect();
console.log('prices are moving');
for (;;) {
  const sending = producer.send({ topic: 'prices', messages: quotes.filter(() => below(2) === 0).map(move) });
  await Promise.all([sending.catch((error) => console.error(`the feed: ${error}`)), sleep(250)]);
}
