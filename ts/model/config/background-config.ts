// The broker settings for work in the background: compaction, the scrub and backups.

export const backgroundSettings = {
  'log.cleaner.threads': {
    kind: 'count',
    min: 1,
    max: 64,
    help: 'Maximum number of partitions that are compacted at the same time. Defaults to the number of drives. The threads exist only while there is work.',
  },
  'log.cleaner.dedupe.buffer.size': {
    kind: 'size',
    min: 2 ** 16,
    help: 'Maximum memory for the key maps of all cleaner threads, at about 30 bytes per distinct key. Defaults to 128MiB for each drive. It is used only during compaction, on top of --memory. A partition with more keys takes several passes.',
  },
  'log.cleaner.io.max.bytes.per.second': {
    kind: 'size',
    min: 1,
    help: 'Maximum bytes per second that all cleaner threads together read and write. By default there is no limit.',
  },
  'log.cleaner.backoff.ms': {
    kind: 'count',
    default: 15_000,
    min: 1,
    help: 'Interval between checks for partitions to compact.',
  },
  'log.scrub.interval.ms': {
    kind: 'count',
    default: 604_800_000,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    help: 'Time within which the background scrub reads all stored records to find damage. It reads 1 MiB per second, or more if this requires it. The default is 7 days. 0 turns it off.',
  },
  'log.scrub.io.max.bytes.per.second': {
    kind: 'size',
    default: '32MiB',
    min: 2 ** 16,
    help: 'Maximum bytes per second that a scrub reads on this node, and the rate of millrace cluster scrub --start. Repairs are not limited.',
  },
  'backup.encryption.key.file': {
    kind: 'text',
    value: 'FILE',
    help: 'File with the keys that encrypt backups, one on each line, as `openssl rand -base64 32` prints them. The first key encrypts new backups, and all keys decrypt. Every node needs the file, and reads it for each backup and restore.',
  },
  'backup.upload.max.bytes.per.second': {
    kind: 'size',
    min: 1024,
    help: 'Maximum rate at which this node uploads to backups. By default there is no limit.',
  },
} as const;
