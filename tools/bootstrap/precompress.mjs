import { readFile, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { brotliCompress, gzip } from 'node:zlib';

/**
 * The size in bytes below which a file is not compressed, because it fits into one packet anyway. This covers the console's
 * index.html, for which TLS scanners would otherwise report BREACH.
 */
const compressedSizeMin = 1024;

/**
 * Writes FILE.br and FILE.gz beside each larger file, so that a node serves them without compressing anything.
 * @param {readonly string[]} files
 */
export async function precompress(files) {
  await Promise.all(
    files.map(async (file) => {
      const bytes = await readFile(file);
      if (bytes.length < compressedSizeMin) return;
      await writeFile(`${file}.br`, await promisify(brotliCompress)(bytes));
      await writeFile(`${file}.gz`, await promisify(gzip)(bytes, { level: 9 }));
    }),
  );
}
