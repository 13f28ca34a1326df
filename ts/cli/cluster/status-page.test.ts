import type { HealthProblem } from '@millrace/protocol/admin/health';
import { expect, test } from 'vitest';
import { type StatusReport, statusPage } from './status-page.js';

test('with a rack of a large cluster down, the first lines name the rack, and its nodes come first', () => {
  const nodes = Array.from({ length: 99 }, (_, index) => {
    const state = index % 3 === 2 ? 'fenced' : 'active';
    return { nodeId: index + 1, state, rack: 'abc'[index % 3], leaders: 0, replicas: 60, version: '1', gateway: '', kafka: [] };
  });
  const problemsOf = (alert: string, summaryOf: (nodeId: number) => string): HealthProblem[] =>
    nodes
      .filter(({ state }) => state === 'fenced')
      .map(({ nodeId }) => ({ alert, severity: 'warning', summary: summaryOf(nodeId), nodeId, sinceMs: Date.now() }));
  const problems = [
    ...problemsOf('MillraceNodeFenced', (nodeId) => `Node ${nodeId} down`),
    ...problemsOf('MillraceUnderReplicated', () => '60 partitions under-replicated'),
    { alert: 'MillraceDriveFull', severity: 'warning', summary: 'Drive full', nodeId: 1, sinceMs: Date.now() },
  ];
  const counts = { topics: 1, partitions: 1980, underReplicated: 1980, underMinIsr: 0, offline: 0, notOnPreferredLeader: 0 };
  const lines = statusPage({
    health: { verdict: 'degraded', problems, nodes: [], consumers: [] },
    cluster: { clusterId: 'id', controllerId: 1, nodes, counts, unhealthy: [] },
    node: { nodeId: 1, isReady: true, version: '1', uptimeMs: 0, dataSize: 0, diskFree: 0, reasons: [] },
    unreachable: [],
    runbooksUrl: 'http://node-1:9080/runbooks.html',
    scrub: [],
  } as unknown as StatusReport).split('\n');
  expect(lines.filter((line) => line.startsWith('  warning'))).toEqual([
    '  warning: Node 3 down: likewise nodes 6, 9, 12, 15, 18 and 27 more',
    '  warning: 60 partitions under-replicated: on node 3; likewise nodes 6, 9, 12, 15, 18 and 27 more',
    '  warning: Drive full on node 1',
  ]);
  expect(lines.slice(0, 12)).toContain('nodes that are down: 33 of 33 in rack c');
  expect(lines.filter((line) => /^ *\d+ +(down|active) /.test(line)).map((line) => line.includes('down'))).toEqual(
    Array(20).fill(true),
  );
  expect(lines).toContain('and 79 more; see --tsv');
});
