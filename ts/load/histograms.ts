// The latency histograms of a load test.

import * as hdr from 'hdr-histogram-js';

export type Histogram = hdr.Histogram;

/** An HDR histogram of microseconds, with a precision of 1 %. */
export function newHistogram(): Histogram {
  return hdr.build({ bitBucketSize: 64, numberOfSignificantValueDigits: 2, highestTrackableValue: 2 ** 40, autoResize: true });
}

export const percentileMs = (histogram: Histogram, percentile: number) => histogram.getValueAtPercentile(percentile) / 1000;

/** HdrHistogram's compressed base64 format, or an empty string for a histogram without values. */
export function encodeHistogram(histogram: Histogram): string {
  return histogram.totalCount === 0 ? '' : hdr.encodeIntoCompressedBase64(histogram, 1);
}

/** Adds encoded histograms to `sum`. */
export function addHistograms(encoded: readonly string[], sum = newHistogram()): Histogram {
  for (const text of encoded) if (text !== '') sum.add(hdr.decodeFromCompressedBase64(text, 64));
  return sum;
}
