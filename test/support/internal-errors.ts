/** An `onProblem` for simulations. A coordinator recovers from an exception, so this throws to make the test fail. */
export function failOnInternalError(problem: string): void {
  if (problem.includes('internal error in')) throw new Error(problem);
}
