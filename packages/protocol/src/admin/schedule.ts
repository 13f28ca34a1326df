// The limits of the admin request `changeSchedule`, which schedules and cancels *jobs*: records that the cluster stores now and
// appends to their topic later. The broker enforces these limits. The SDK, and the restore of a backup, split their jobs into
// requests that fit.

export const scheduleLimits = {
  /** The maximum number of jobs that one request may schedule or cancel. */
  idsMax: 1000,
  /** The maximum length of a job's ID, in UTF-16 code units. The ID becomes part of a record key, whose size is limited. */
  idLengthMax: 256,
  /** The maximum JSON size of all jobs in one request, in bytes. It must stay below the 1 MiB limit of an admin request. */
  sizeMax: 1000 << 10,
} as const;

/** The error message for a job larger than `sizeMax`. It says 700 KiB because base64 makes a record a third larger. */
export const jobTooLarge = 'a scheduled job may have at most 700 KiB; store its data elsewhere, and name it in the job';
