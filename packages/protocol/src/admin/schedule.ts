// The limits of a `changeSchedule` request. The node enforces them, and the SDK and restores size their requests by them.

export const scheduleLimits = {
  /** The maximum number of jobs that one request may schedule or cancel. */
  idsMax: 1000,
  /** The maximum length of a job's ID, in UTF-16 code units. The ID becomes part of a record key, whose size is limited. */
  idLengthMax: 256,
  /** The maximum size in bytes of a request's jobs as JSON, and so also of one job. An admin request may have 1 MiB. */
  sizeMax: 1000 << 10,
} as const;

/** The error for a job above `sizeMax`. It gives the record's size before base64, which adds a third. */
export const jobTooLarge = 'a scheduled job may have at most 700 KiB; store its data elsewhere, and name it in the job';
