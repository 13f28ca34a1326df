import { Inflate } from 'pako';
import { ChunkBuffer } from './chunk-buffer.js';

/** Reads gzip data with several members, which Kafka allows and a browser's `DecompressionStream` rejects. */
export function gunzip(bytes: Uint8Array, sizeMax: number): Uint8Array {
  const output = new ChunkBuffer(sizeMax);
  const inflate = new Inflate();
  inflate.onData = (chunk) => output.add(chunk.slice());
  if (!inflate.push(bytes, true)) throw new Error(inflate.msg);
  return output.get();
}
