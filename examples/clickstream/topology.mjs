// Turns clicks into three tables that a browser can follow: the top pages of each minute, each visitor's last session, and
// how many sessions had each length.
import { serdes, session, Topology, tumbling } from '@millrace/streams';

/** @typedef {{ page: string }} Click */

export const topology = new Topology({ onError: { deadLetterTopic: 'bad-clicks' } });

/** @type {import('@millrace/streams').Serde<Click>} */
const click = serdes.json();
// The key of a click is its visitor.
const clicks = topology.stream('clicks', { key: serdes.string, value: click });

// A session ends after 5 seconds without a click. Real sites wait about 30 minutes.
const sessions = clicks
  .groupByKey()
  .windowedBy(session({ gapMs: 5000, graceMs: 1000 }))
  .aggregate(
    () => /** @type {string[]} */ ([]),
    (pages, { page }) => [...pages, page],
    { name: 'sessions', merge: (earlier, later) => [...earlier, ...later], emit: 'final' },
  )
  .toStream()
  .map((pages, { key, start, end }) => [key, { start, end, pages: pages ?? [] }]);

sessions.toTable({ name: 'last-sessions' }).to('last-sessions');

sessions
  .groupBy(({ pages }) => String(Math.min(pages.length, 8)))
  .count({ name: 'session-lengths' })
  .coalesce()
  .to('session-lengths');

// Counts views by page, then collects the counts of each minute under one key. When a count changes, the table first subtracts
// the old one.
clicks
  .groupBy(({ page }) => page)
  .windowedBy(tumbling({ sizeMs: 60_000, graceMs: 120_000 }))
  .count({ name: 'views' })
  .coalesce()
  .mapValues((views, { key }) => ({ page: key, views }))
  .groupBy((_, { start }) => new Date(start).toISOString())
  .aggregate(
    () => /** @type {{ page: string, views: number }[]} */ ([]),
    (all, row) => [...all, row],
    (all, row) => all.filter(({ page }) => page !== row.page),
    { name: 'pages-by-minute' },
  )
  .coalesce()
  .mapValues((all) => all.toSorted((a, b) => b.views - a.views).slice(0, 8))
  .to('top-pages');
