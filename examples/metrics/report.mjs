// Prints each summary. An alerting job or a database could read the same topic at its own pace.
import { connect, defineTopic } from '@millrace/client';

/** @typedef {{ start: number, count: number, sum: number, min: number, max: number }} Summary */
/** @type {import('@millrace/client').DeclaredTopic<Summary>} */
const topic = defineTopic('summaries');

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const summaries = client.consumer({ topics: [topic], from: 'beginning' });
console.log('waiting for the first window to close');

for await (const { key, value } of summaries) {
  const [min, mean, max] = [value.min, value.sum / value.count, value.max].map((number) => number.toFixed(2).padStart(6));
  console.log(
    `${new Date(value.start).toLocaleTimeString()}  ${key?.padEnd(15)} min ${min}  mean ${mean}  max ${max}  of ${value.count} samples`,
  );
}
