// Draws the README's chart from the saved results. A test checks that it has the worst result against each peer.

import type { Baseline } from './baseline.js';
import { committedBaselines } from './benchmarks-page.js';

/** The label, the case, and its ratio or the two metrics to divide. All are costs, so lower is better. */
type Row = readonly [label: string, name: string, metric: string, peerMetric?: string];

const sections: Readonly<Record<string, readonly Row[]>> = {
  'Against Kafka, which does not sync its writes': [
    ['Pause when the controller is killed', 'cluster/kill', 'java_gap_ms', 'peer_java_gap_ms'],
    ['Produce to three replicas: CPU', 'cluster/produce 1 KiB', 'cpu_ratio'],
    ['Consume: CPU', 'kafka-shards/1 shard consume', 'cpu_ratio'],
    ['Produce with default batches: time', 'kafka-shards/1 shard produce', 'kafka_krecords_per_s', 'ours_krecords_per_s'],
    [
      'A load like production: bytes written',
      'drive/production plain',
      'ours_device_bytes_per_byte',
      'kafka_device_bytes_per_byte',
    ],
    ['Commit an offset: CPU', 'many-groups/1', 'ours_cpu_us', 'kafka_cpu_us'],
    ['A load like production: flushes', 'drive/production plain', 'ours_device_flushes_per_mib', 'kafka_device_flushes_per_mib'],
  ],
  'Against NATS': [
    ['5,000 subscribers of one key each: CPU', 'live-data/one key each', 'cpu_ratio'],
    ['Synced delivery, 1,000 records/s: p50', 'send-to-arrival/1000 fsync follower', 'p50_ratio'],
    ['Unsynced delivery, 200 records/s: p99', 'send-to-arrival/200 buffered follower', 'p99_ratio'],
    ['Get a key (NATS may be stale): p50', 'state/get 1 in flight', 'p50_ratio'],
    ['Request and reply (NATS stores neither): p99', 'request-reply/1 in flight on 3 nodes', 'p99_ratio'],
    ['A follower pauses, with early ISR drop: p99', 'send-to-arrival/200 fsync leader paused', 'ours_p99_ms', 'jetstream_p99_ms'],
  ],
};

/** In pixels. The scale is logarithmic, and `axis` is where both systems are equal. */
const [width, axis, decade, rowHeight] = [820, 610, 88, 24];

function ratioOf({ measurements }: Baseline, [, name, metric, peerMetric]: Row): number {
  const medianOf = (key: string) => {
    const median = measurements.find((each) => each.name === name)?.metrics[key]?.[0];
    if (median === undefined) throw new Error(`the chart needs ${key} of ${name}, which the saved results lack`);
    return median;
  };
  return medianOf(metric) / (peerMetric === undefined ? 1 : medianOf(peerMetric));
}

const text = (x: number, y: number, content: string, style = '') => `<text x="${x}" y="${y}"${style}>${content}</text>`;
const [alignedRight, bold] = [' text-anchor="end"', ' font-weight="bold"'];

function bar(y: number, ratio: number): string {
  const [isBetter, factor] = [ratio < 1, Math.max(ratio, 1 / ratio)];
  const [length, label] = [Math.round(decade * Math.log10(factor)), `${Number(factor.toPrecision(2))}×`];
  const [x, color] = isBetter ? [axis - length, '#1f6feb'] : [axis, '#d1620a'];
  const rectangle = `<rect x="${x}" y="${y - 13}" width="${length}" height="16" fill="${color}"/>`;
  return rectangle + (isBetter ? text(x - 6, y, `${label} less`, alignedRight) : text(x + length + 6, y, `${label} more`));
}

export function resultsChart(baseline = committedBaselines()[0] as Baseline): string {
  const parts = [text(axis - 10, 28, '← Millrace is better', alignedRight), text(axis + 10, 28, 'worse →')];
  let y = 28;
  for (const [title, rows] of Object.entries(sections)) {
    parts.push(text(16, y, title, bold));
    for (const row of rows) {
      y += rowHeight;
      parts.push(`<g><title>${row[1]}</title>${text(16, y, row[0])}${bar(y, ratioOf(baseline, row))}</g>`);
    }
    y += 1.5 * rowHeight;
  }
  const { cores, processor } = baseline.hardware;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${y + 14}" width="${width}" height="${y + 14}" font-family="sans-serif" font-size="14" fill="#1f2328">
<title>Millrace against Kafka and NATS</title>
<rect width="100%" height="100%" rx="8" fill="#fff"/>
${parts.join('\n')}
<path d="M${axis} 14V${y - rowHeight}" stroke="#59636e"/>
${text(16, y, `Medians, side by side on a virtual machine with ${cores} ${processor} cores. Logarithmic scale.`, ' font-size="12" fill="#59636e"')}
</svg>
`;
}
