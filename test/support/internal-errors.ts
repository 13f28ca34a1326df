/** An `onProblem` for simulations. A coordinator survives an exception, but the test must not. */
export function failOnInternalError(problem: string): void {
  if (problem.includes('internal error in')) throw new Error(problem);
}
