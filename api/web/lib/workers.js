// Registers the service workers: worker.js for push, which ends with the session, and reload_worker.js.
import { home } from "./server.js";

/** A worker's URL must outlive releases. Nodes serve their own files here, with revalidation. */
export const WORKERS = `${home}app/current/`;

/** The page's policy allows only this Trusted Types policy. */
const rules = { createScriptURL: (name) => WORKERS + name };
const policy = globalThis.trustedTypes?.createPolicy("worker", rules) ?? rules;

/** Registers the script `name`, which may have a query, for the URLs below `scope`. Returns the registration. */
export function register(name, scope) {
  return navigator.serviceWorker.register(policy.createScriptURL(name), { scope });
}
