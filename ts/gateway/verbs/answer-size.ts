const usualSize = 8 << 20;
/** To read, plan and answer an entry costs about what it does to send a quarter of this, whether it brings anything or not. */
const entrySize = 16 << 10;

/** Of one answer to a Kafka client, at most: four have room beside each other. */
export function answerSizeMax(roomSize: number, entriesCount: number): number {
  return Math.min(Math.max(usualSize, entriesCount * entrySize), roomSize / 4);
}
