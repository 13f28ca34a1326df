/**
 * Returns the `__consumer_offsets` partition that stores a group. Uses Java's `String.hashCode`, as Kafka does, so that
 * tools find the group in the expected partition.
 */
export function partitionOfGroup(groupId: string, partitionsCount: number): number {
  const hash = javaStringHash(groupId);
  // `Integer.MIN_VALUE` has no positive counterpart, so Kafka maps it to zero.
  return (hash === -(2 ** 31) ? 0 : Math.abs(hash)) % partitionsCount;
}

function javaStringHash(text: string): number {
  let hash = 0;
  for (let index = 0; index < text.length; index++) hash = (Math.imul(hash, 31) + text.charCodeAt(index)) | 0;
  return hash;
}
