import * as streams from '@millrace/streams';
import { expect, test } from 'vitest';
import { nexmarkEvents } from './events.js';
import { modelOf, Outcome } from './model.js';
import { type Best, nexmarkTopology } from './queries.js';

test.each(['q1', 'q2', 'q5', 'q7', 'q8'])('the topology of %s gives the result of its model', async (query) => {
  const model = modelOf(query);
  const driver = new streams.TestDriver(nexmarkTopology(streams, query, 'out', () => undefined));
  // The input crosses the end of a window.
  const events = nexmarkEvents(model.topics, 99_800);
  for (let count = 0; count < 2500; count++) {
    const event = events.next().value;
    model.add(event);
    driver.input(event.topic).send(String(event.key), event.value, { timestamp: event.value.dateTime });
  }
  if (query === 'q5' || query === 'q7') driver.input('bids').send('0', { price: 0 }, { timestamp: 200_000 });
  await driver.commit();
  const outcome = new Outcome();
  for (const { key, value } of driver.output<string, Best>('out').read()) outcome.add(key, value as Best);
  expect(outcome.count + outcome.windows.size).toBeGreaterThan(1);
  expect(String(outcome)).toBe(String(model.outcome()));
});
