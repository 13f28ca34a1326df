/** Invalid command-line usage. It is printed without a stack trace, and the process exits with code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}
