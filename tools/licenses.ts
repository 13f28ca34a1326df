import { hostArchitecture } from './release/architectures.ts';
import { brokerComponents, licenseProblem, productionPackages } from './release/components.ts';
import { licenseSection } from './release/notices.ts';

// The `licenses` stage of `npm run check`. It fails if the release would contain or install software under a license that is not
// allowed, or would lack a license's text.

const contained = brokerComponents([hostArchitecture()]);
const problems = new Set([...contained, ...productionPackages()].flatMap((component) => licenseProblem(component) ?? []));
for (const problem of problems) console.log(problem);
if (problems.size > 0) process.exit(1);
for (const component of contained) licenseSection(component);
