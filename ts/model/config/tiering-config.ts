/** The node settings of tiered storage. */
export const tieringSettings = {
  'remote-storage': {
    kind: 'text',
    value: 'URL',
    help: 'Location for topics with remote.storage.enable=true, as s3://BUCKET/PREFIX. It must be the same on every node. The credentials come from the standard AWS chain, and the region from AWS_REGION.',
  },
  'remote-storage-endpoint': {
    kind: 'text',
    value: 'URL',
    help: 'Address of the S3-compatible server for remote-storage. Defaults to AWS_ENDPOINT_URL, and then to Amazon S3.',
  },
  'remote-storage-cache': {
    kind: 'size',
    default: '256MiB',
    min: 16 * 2 ** 20,
    help: 'Memory for records downloaded from tiered storage. It is in addition to memory, and is used only while they are read.',
  },
  'remote.log.manager.task.interval.ms': {
    kind: 'count',
    default: 5000,
    min: 1,
    help: 'Interval between checks of tiered partitions for segments to upload or delete.',
  },
  'remote.log.manager.copy.max.bytes.per.second': {
    kind: 'size',
    min: 1024,
    help: 'Maximum rate at which this node uploads to tiered storage. By default there is no limit.',
  },
} as const;
