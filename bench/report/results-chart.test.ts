import { expect, test } from 'vitest';
import { committedBaselines } from './benchmarks-page.js';
import { resultsChart } from './results-chart.js';

test.each([[['kafka']], [['nats', 'jetstream']]])('the chart shows the worst saved result against %j', (peers) => {
  const costs = committedBaselines()
    .flatMap(({ measurements }) => measurements)
    .flatMap(({ metrics }) =>
      Object.entries(metrics).flatMap(([name, [ours]]) =>
        peers.flatMap((peer) => {
          const theirs = metrics[name.replace(/^ours/, peer)]?.[0];
          return theirs ? (ours / theirs) ** (/_per_s$|deliveries/.test(name) ? -1 : 1) : [];
        }),
      ),
    );
  expect(resultsChart()).toContain(`>${Number(Math.max(...costs).toPrecision(2))}× more<`);
});
