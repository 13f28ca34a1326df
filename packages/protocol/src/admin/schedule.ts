// What the SDK, the node and a restore agree on about `changeSchedule`.

export const scheduleLimits = {
  /** The jobs and cancellations in one request. */
  idsMax: 1000,
  /** In UTF-16 code units. The schema counts code points, and would let the key of a row exceed its limit. */
  idLengthMax: 256,
  /** The JSON of one job, and of all jobs in a request. An admin request may have 1 MiB. */
  sizeMax: 1000 << 10,
} as const;

/** The size is that of the record's bytes, which base64 makes a third larger. */
export const jobTooLarge = 'a scheduled job may have at most 700 KiB; store its data elsewhere, and name it in the job';
