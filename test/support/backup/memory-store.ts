import type { ByteRange, Cancellable, ListedObject, ObjectStore } from '@millrace/common/s3/client';
import { S3Error } from '@millrace/common/s3/errors';

/** A bucket in memory, for tests that choose the order of requests. The conformance tests use a real server. */
export class MemoryStore implements ObjectStore {
  readonly #objects = new Map<string, { readonly bytes: Buffer; writtenMs: number }>();
  #hook: { readonly request: string; action(): Promise<unknown> } | undefined;

  /** Runs `action` once, before the next request that starts with `request`, such as "PUT manifests/". */
  before(request: string, action: () => Promise<unknown>): void {
    this.#hook = { request, action };
  }

  /** Makes every object look older. */
  age(ms: number): void {
    for (const object of this.#objects.values()) object.writtenMs -= ms;
  }

  urlOf(key: string): string {
    return `s3://memory/${key}`;
  }

  async put(key: string, content: Uint8Array | readonly Uint8Array[]): Promise<void> {
    await this.#begin(`PUT ${key}`);
    this.#objects.set(key, { bytes: Buffer.concat([content].flat()), writtenMs: Date.now() });
  }

  async get(key: string, { range }: Cancellable & { readonly range?: ByteRange | undefined } = {}): Promise<Buffer> {
    await this.#begin(`GET ${key}`);
    const bytes = this.#objects.get(key)?.bytes;
    if (bytes === undefined) throw new S3Error('no-object', `${this.urlOf(key)} is missing`);
    return bytes.subarray(range?.position, range && range.position + range.size);
  }

  async delete(key: string): Promise<void> {
    await this.#begin(`DELETE ${key}`);
    this.#objects.delete(key);
  }

  async *list(prefix: string): AsyncGenerator<ListedObject> {
    await this.#begin(`LIST ${prefix}`);
    for (const [key, { bytes, writtenMs }] of [...this.#objects]) {
      if (key.startsWith(prefix)) yield { key, size: bytes.length, ageMs: Date.now() - writtenMs };
    }
  }

  async #begin(request: string): Promise<void> {
    const hook = this.#hook;
    if (hook === undefined || !request.startsWith(hook.request)) return;
    this.#hook = undefined;
    await hook.action();
  }
}
