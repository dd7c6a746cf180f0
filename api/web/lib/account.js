// The account that is logged in at this browser, and requests to /v1 in its name.
import { Failure, request } from "./server.js";
import { Store, removeStored, persistentStore } from "./store.js";
import { t, textsLoaded } from "./texts.js";
import { showNotice } from "../ui/notice.js";

/** The options of requests that hash a password, which may take long. */
export const SLOW = { isSlow: true };

/** `{ id, name, token }`, or `null`. */
export const account = persistentStore("account", null);

/** Whether the OpenID provider may still be logged in as somebody who has left this browser. */
export const needsReauthentication = persistentStore("reauthenticate", null);

/** While the login dialog is open: the function that closes it. */
export const loginRequest = new Store(null);

/** While the user is asked to log in again for a sensitive change: the function that ends this, with its success. */
export const confirmationRequest = new Store(null);
export const SECOND_FACTOR_REQUIRED = 2014;
const LOGIN_TOO_OLD = 2015;

/** The name of the account whose session has ended without a logout here, until the next login. */
export const endedName = new Store(undefined);

/** The link keys of unlisted videos, by video id. `call` adds the key to every request about such a video. */
export const linkKeys = new Map();

/** What live events announce. The node that serves a read may lag the one that sent the event. */
const ANNOUNCED = /^(conversations|notifications|me)\b/;
const LAG_MAX_MS = 10_000;
let announcedAt = -Infinity;

/** Makes the next reads of what events announce linearizable. Other reads need no leader, and stay available. */
export function expectChanges() {
  announcedAt = performance.now();
}

/**
 * Returns `send(token)`; without a login, the token is undefined. If the session has ended, forgets it and throws.
 * If the request needs a recent login, asks for one and repeats the request.
 */
export async function withToken(send) {
  const token = account.value?.token;
  try {
    return await send(token);
  } catch (failure) {
    if (failure.code === LOGIN_TOO_OLD && (await isConfirmed())) return withToken(send);
    if (failure.status === 401 && token && account.value?.token === token) {
      endedName.value = account.value.name;
      account.value = null;
      textsLoaded.then(() => showNotice(t("sessionEnded")));
    }
    throw failure;
  }
}

/**
 * Sends a request to `/v1/{path}`, with the token if there is one. The options are those of `request`.
 * @type {<M extends string, P extends string>(method: M, path: P, options?: object) => Promise<ApiResponse<M, `v1/${P}`>>}
 */
export function call(method, path, options) {
  const query = { key: linkKeys.get(path.match(/^videos\/(\d+)/)?.[1]), ...options?.query };
  const isFresh = method === "GET" && ANNOUNCED.test(path) && performance.now() - announcedAt < LAG_MAX_MS;
  return withToken((token) => request(method, `v1/${path}`, { ...options, query, token, isFresh }));
}

/**
 * Reads a resource. If the session has ended, reads it again without a login.
 * @type {<P extends string>(path: P, query?: object) => Promise<ApiResponse<"GET", `v1/${P}`>>}
 */
export function read(path, query) {
  const send = () => call("GET", path, { query });
  return send().catch((failure) => (failure.status === 401 ? send() : Promise.reject(failure)));
}

/** Reads the next page of a list. Skips empty pages, which the API may return before the end. */
export async function readPage(path, cursor, query) {
  let page = { next_cursor: cursor };
  do page = await read(path, { ...query, cursor: page.next_cursor });
  while (page.items.length === 0 && page.next_cursor);
  return page;
}

/** Returns whether there is an account, after showing the login dialog if necessary. */
export async function isLoggedIn() {
  if (account.value) return true;
  loginRequest.value?.();
  return new Promise((resolve) => {
    loginRequest.value = () => {
      loginRequest.value = null;
      resolve(account.value !== null);
    };
  });
}

/** Returns `send()`. If there is no valid session, asks the user to log in first; returns `undefined` if they don't. */
export async function asUser(send) {
  while (await isLoggedIn()) {
    try {
      return await send();
    } catch (failure) {
      if (failure.status !== 401) throw failure;
    }
  }
}

/** Returns a new session for `begin` or `confirmSession`. `code` is the second factor. */
export function createSession(name, password, code) {
  return request("POST", "v1/sessions", { body: { name, password, code }, ...SLOW });
}

/** Makes the current session count as recent, at the cost of a new one. */
export async function confirmSession({ user, token }) {
  if (user.id === account.value?.id) return call("POST", "me/session-confirmations", { body: { token }, ...SLOW });
  await request("DELETE", "v1/me/sessions/current", { token });
  throw Object.assign(new Failure({}), { text: "otherAccount" });
}

function isConfirmed() {
  confirmationRequest.value?.(false);
  return new Promise((resolve) => {
    confirmationRequest.value = (isConfirmed) => {
      confirmationRequest.value = null;
      resolve(isConfirmed);
    };
  });
}

async function logIn(name, password) {
  begin(await createSession(name, password));
}

/** Creates an account and logs in. Returns its recovery codes. */
export async function register(name, password, invite) {
  try {
    const body = await request("POST", "v1/users", { body: { name, password, invite }, ...SLOW });
    begin(body);
    return body.recovery_codes;
  } catch (failure) {
    // The first attempt may have taken the name, or used up the invitation.
    if (!failure.isRejection || !failure.isRepeated) throw failure;
    await logInAfterLostResponse(name, password, failure);
    // The codes were in the lost response. If this fails too, the settings show that the user can create some.
    return newRecoveryCodes(password).catch(() => []);
  }
}

/** Replaces the recovery codes. It has no idempotency key, because each attempt generates different codes. */
export async function newRecoveryCodes(password) {
  return (await call("POST", "me/recovery-codes", { body: { password }, ...SLOW })).recovery_codes;
}

export async function changePassword(old_password, new_password) {
  const send = (old_password) => call("PUT", "me/password", { body: { old_password, new_password }, ...SLOW });
  try {
    await send(old_password);
  } catch (failure) {
    if (failure.status !== 403 || !failure.isRepeated) throw failure;
    // An attempt whose response was lost may have changed it.
    await send(new_password);
  }
}

/** Replaces the password and the recovery codes, ends all sessions, and logs in again. Passes the codes to `show`. */
export async function secureAccount(body, show) {
  const { name } = account.value;
  try {
    show((await call("POST", "me/security-reset", { body, ...SLOW })).recovery_codes);
  } catch (failure) {
    if (!failure.isRejection || !failure.isRepeated) throw failure;
    await logInAfterLostResponse(name, body.new_password, failure);
    return show(await newRecoveryCodes(body.new_password));
  }
  await logIn(name, body.new_password);
}

/** Like `secureAccount`, on a site without passwords. The API requires one, but ignores it. The user must log in again. */
export async function secureProviderAccount(keep_email, show) {
  const body = { old_password: "", new_password: crypto.getRandomValues(new Uint32Array(8)).join(), keep_email };
  show((await call("POST", "me/security-reset", { body, ...SLOW })).recovery_codes);
  account.value = null;
}

/** Sets a new password with a one-time code, and logs in. For an account with a second factor, the login fails. */
export async function resetPassword(name, code, new_password) {
  try {
    await request("POST", "v1/password-resets", { body: { name, code, new_password }, ...SLOW });
  } catch (failure) {
    if (!failure.isRejection || !failure.isRepeated) throw failure;
    return logInAfterLostResponse(name, new_password, failure);
  }
  await logIn(name, new_password);
}

/** Ends the session. This browser forgets it even if the cluster is unreachable, and then reports it. */
export async function logOut() {
  const { token } = account.value;
  needsReauthentication.value = true;
  account.value = null;
  try {
    await request("DELETE", "v1/me/sessions/current", { token });
  } catch (failure) {
    if (failure.status !== 401) return showNotice(t("loggedOutHere"));
  }
  showNotice(t("loggedOut"));
}

/** Deletes the account, and what this browser has kept of it. */
export async function deleteAccount(password) {
  const { id } = account.value;
  await withToken(async (token) => {
    try {
      await request("POST", "v1/me/deletion", { body: { password }, token, ...SLOW });
    } catch (failure) {
      if (failure.status !== 401 || !failure.isRepeated) throw failure;
      // An attempt whose response was lost may have ended the session. Then the profile is gone.
      if (!(await request("GET", `v1/users/${id}`).then(() => false, (error) => error.isNotFound))) throw failure;
    }
  });
  account.value = null;
  needsReauthentication.value = true;
  removeStored("draft.");
}

/** A retry was rejected with `failure`, perhaps because the first attempt succeeded. Then the password works. */
function logInAfterLostResponse(name, password, failure) {
  return logIn(name, password).catch((rejection) => {
    throw rejection.isRejection && rejection.code !== SECOND_FACTOR_REQUIRED ? failure : rejection;
  });
}

/** Makes a new session the one of this browser. */
export function begin({ user, token }) {
  endedName.value = undefined;
  account.value = { id: user.id, name: user.name, token };
}
