// The private profile of the account that is logged in: the response of /v1/me.
import { useEffect, useState } from "preact/hooks";

import { isSuspended } from "./access.js";
import { account, call } from "./account.js";
import { accountStore, logicalTime } from "./changes.js";
import { cacheUser } from "./records.js";
import { claimRoute } from "./route.js";
import { useStore } from "./store.js";
import { isModerator } from "../ui/navigation.js";

/** `null` until it is loaded. */
export const me = accountStore(null);
/** The logical time of `me`. */
let knownAt = 0;

/** Stores a response that has the whole private profile, unless a later one is known. A read passes the `time` of its request. */
export function cacheMe(loaded, time = logicalTime()) {
  if (loaded.id !== account.value?.id || time < knownAt) return;
  knownAt = time;
  if (!me.value) claimRoute();
  const { name } = cacheUser(loaded);
  isSuspended.value = Boolean(loaded.suspended);
  me.value = loaded;
  if (name !== account.value.name) account.value = { ...account.value, name };
}

export async function loadMe() {
  const time = logicalTime();
  const loaded = await call("GET", "me");
  if (!account.value || loaded.id === account.value.id) return cacheMe(loaded, time);
  // The stored id is not that of the token. What the browser has kept under it belongs to somebody else.
  const { token } = account.value;
  account.value = null;
  account.value = { id: loaded.id, name: loaded.name, token };
  cacheMe(loaded);
}

/** Returns the last known profile (or `null`) and reloads it when the component appears. */
export function useMe() {
  const [failure, setFailure] = useState(null);
  const reload = () => loadMe().then(() => setFailure(null), setFailure);
  useEffect(() => {
    reload();
  }, []);
  return { me: useStore(me), failure, reload };
}

me.subscribe((loaded) => {
  isModerator.value = ["moderator", "admin"].includes(loaded?.role);
});
