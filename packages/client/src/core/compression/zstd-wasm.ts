/**
 * Returns zstd's WebAssembly module in a browser. This version is for sdk.js, which has the file beside it. In the npm package,
 * the function contains the bytes instead, because a bundler may move this file or refuse to serve the other.
 */
export async function zstdWasm(): Promise<Uint8Array> {
  const response = await fetch(new URL(/* @vite-ignore */ './zstd.wasm', import.meta.url));
  if (!response.ok) throw new Error(`HTTP ${response.status} for ${response.url}`);
  return new Uint8Array(await response.arrayBuffer());
}
