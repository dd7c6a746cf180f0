// The unsaved changes of a form, and their conflicts with what another device has saved meanwhile.
import { Failure } from "./server.js";

/**
 * Throws a [Failure] if saving `changes` would replace a value that the user has not seen. `seen` has each changed field
 * as it was when its editing began. It is brought up to date, so that saving again replaces the `stored` values.
 * @param {Props} changes
 * @param {Props} seen
 * @param {Props} stored
 */
export function checkUnchanged(changes, seen, stored) {
  const isConflict = (name) => name in seen && stored[name] !== seen[name] && stored[name] !== changes[name];
  const names = Object.keys(changes).filter(isConflict);
  if (names.length === 0) return;
  for (const name of names) seen[name] = stored[name];
  throw Object.assign(new Failure({}), { text: "changedElsewhere" });
}

/**
 * Returns the `changes` of `video` after the user has changed `field`. A private video stays private if its schedule is
 * turned off, whether or not that was saved: the audience was chosen for later.
 * @param {{ audience: string }} video
 * @param {Props} changes
 * @param {Props} field
 * @returns {Props}
 */
export function withVideoChange(video, changes, field) {
  const isUnscheduled = video.audience === "private" && "publish_at" in field && !field.publish_at;
  return { ...changes, ...field, ...(isUnscheduled && { audience: "private" }) };
}

/**
 * Returns the `changes` of a video that was published while it was edited. An audience that was chosen for a later time
 * must not apply at once, but a withdrawal still does.
 * @param {Props} changes
 * @returns {Props}
 */
export function withoutSchedule({ audience, publish_at, ...others }) {
  return audience === "private" ? { ...others, audience } : others;
}
