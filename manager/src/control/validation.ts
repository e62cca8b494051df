import { invalid } from "@creel/shared";

/** swarmkit's rule: a DNS label in which underscores are allowed. */
const NAME = /^[a-zA-Z0-9](?:[a-zA-Z0-9-_]*[a-zA-Z0-9])?$/;
const MAX_NAME = 63;

/** Refuses a name of a service or network that DNS could not resolve. */
export function checkName(name: string): void {
  if (name === "") throw invalid("name must be provided");
  if (!NAME.test(name)) throw invalid(`name must be valid as a DNS name component: ${name}`);
  if (name.length > MAX_NAME) throw invalid(`name must be ${MAX_NAME} characters or fewer: ${name}`);
}
