/** One call of `getRandomValues` costs about as much for 256 ids as for one. */
const randomBytes = new Uint8Array(12 * 256);
let usedBytesCount = randomBytes.length;
const hexOfByte = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** 96 unpredictable bits as text. */
export function randomId(): string {
  if (usedBytesCount === randomBytes.length) {
    crypto.getRandomValues(randomBytes);
    usedBytesCount = 0;
  }
  let id = '';
  while (id.length < 24) id += hexOfByte[randomBytes[usedBytesCount++] as number];
  return id;
}
