import type { CompressionName } from '@millrace/protocol/records/header';
import { CorruptDataError, MillraceError, reasonOf } from '../errors.js';

export interface Codec {
  compress(bytes: Uint8Array): Uint8Array | Promise<Uint8Array>;
  /** Throws if the output would exceed `sizeMax` bytes. */
  decompress(bytes: Uint8Array, sizeMax: number): Uint8Array | Promise<Uint8Array>;
}

export type CodecName = Exclude<CompressionName, 'none'>;
export type CodecLoaders = Readonly<Record<CodecName, () => Promise<Codec>>>;

/** A batch that expands beyond this is most likely corrupt or a decompression bomb. */
export const defaultDecompressedSizeMax = 256 * 1024 * 1024;

/** Compression codecs, each loaded on first use. */
export class Codecs {
  readonly #loaders: CodecLoaders;
  readonly decompressedSizeMax: number;
  readonly #loaded = new Map<CodecName, Promise<Codec>>();

  constructor(loaders: CodecLoaders, decompressedSizeMax = defaultDecompressedSizeMax) {
    this.decompressedSizeMax = decompressedSizeMax;
    this.#loaders = loaders;
  }

  async compress(name: CodecName, bytes: Uint8Array): Promise<Uint8Array> {
    try {
      return await (await this.#codec(name)).compress(bytes);
    } catch (error) {
      throw codecUnavailable(name, error);
    }
  }

  async decompress(name: CodecName, bytes: Uint8Array): Promise<Uint8Array> {
    const codec = await this.#codec(name).catch((error: unknown) => Promise.reject(codecUnavailable(name, error)));
    try {
      return await codec.decompress(bytes, this.decompressedSizeMax);
    } catch (error) {
      throw corruptCompression(name, error);
    }
  }

  #codec(name: CodecName): Promise<Codec> {
    const cached = this.#loaded.get(name);
    if (cached !== undefined) return cached;
    const loading = this.#loaders[name]();
    this.#loaded.set(name, loading);
    // If the module fails to load (for example while offline), try again on the next use.
    loading.catch(() => this.#loaded.delete(name));
    return loading;
  }
}

export function codecUnavailable(name: CompressionName, cause: unknown): MillraceError {
  const hint = "check that the codec's files can be loaded";
  return new MillraceError('codec-unavailable', `the ${name} codec failed: ${reasonOf(cause)}`, false, hint);
}

function corruptCompression(name: CodecName, error: unknown): MillraceError {
  return new CorruptDataError('corrupt-data', `failed to decompress ${name} data: ${reasonOf(error)}`);
}
