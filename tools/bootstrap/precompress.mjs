import { readFile, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { brotliCompress, gzip } from 'node:zlib';

/**
 * A smaller file fits into one packet anyway. The console's start page is one, which also keeps TLS scanners from reporting BREACH
 * for it.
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
