// Compares the node's decompression with the SDK's. If the node accepts damaged data, the SDK must get the same bytes, because
// those are the ones whose records the node has validated.

import { type CodecName, Codecs } from '@millrace/client/internal/core/compression/codec';
import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import { layout } from '@millrace/protocol/records/header';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decompressRecords } from '../../../ts/native/codec.js';
import { batchAround, sealed } from '../../support/hostile-batches.js';
import { randomRuns, testSeed } from '../../support/random-runs.js';

const codecs = new Codecs(codecLoaders);
const numbers = (numRuns: number) => fc.sample(fc.noBias(fc.nat()), { numRuns, seed: testSeed });
/** Letters of unequal frequency, which zstd stores as Huffman-coded literals. */
const letters = async (size: number) => Buffer.from((await numbers(size)).map((each) => 97 + Math.sqrt(each % 900)));

async function compare(name: CodecName, batch: Buffer) {
  const ofNode = decompressRecords(sealed(batch), 64 << 20);
  if (!ofNode.ok) return 'rejected';
  return codecs.decompress(name, batch.subarray(layout.headerSize)).then(
    (ofSdk) => (Buffer.compare(ofSdk, ofNode.value) === 0 ? 'equal' : 'other bytes'),
    (error: Error) => error.message,
  );
}

test.each<CodecName>(['gzip', 'snappy', 'lz4', 'zstd'])(
  '%s: the SDK agrees with the node after a bit is flipped',
  async (name) => {
    const outcomes = new Set<string>();
    // zstd chooses the number of Huffman streams, and their decoder, by the size.
    for (const size of [200, 2000, 20_000]) {
      const intact = batchAround(Buffer.concat([await letters(size), await letters(size / 4)]), name);
      for (const [index, random] of (await numbers(randomRuns(2000))).entries()) {
        const batch = Buffer.from(intact);
        const range = index % 4 === 0 ? 32 : batch.length - layout.headerSize;
        const at = layout.headerSize + ((random >> 3) % range);
        batch.writeUInt8(batch.readUInt8(at) ^ (1 << (random & 7)), at);
        outcomes.add(await compare(name, batch));
      }
    }
    expect([...outcomes].sort()).toEqual(['equal', 'rejected']);
  },
);

test('zstd: the SDK agrees with the node on a match that reaches beyond the declared window', async () => {
  // A ring buffer for a window of 128 KiB wraps after 384 KiB, so the zeros overwrite the first copy of the text.
  const batch = batchAround(Buffer.concat([await letters(2000), Buffer.alloc(400_000), await letters(2000)]), 'zstd');
  batch[layout.headerSize + 5] = 0x38;
  // The library shrinks a reused buffer after 128 frames.
  for (let count = 0; count < 130; count++) expect(await compare('zstd', batch)).toMatch(/^(equal|rejected)$/);
});
