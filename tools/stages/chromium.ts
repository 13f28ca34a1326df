/** Path of the browser for the browser tests: MILLRACE_CHROMIUM, or the distribution's default location. */
export function chromiumPath(): string {
  return process.env['MILLRACE_CHROMIUM'] ?? '/usr/bin/chromium';
}
