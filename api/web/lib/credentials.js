// Signing up, logging in and out, and changes of the password. Each handles the loss of its response.
import { isMembersOnly, isSuspended } from "./access.js";
import { SLOW, account, call, needsReauthentication, withToken } from "./account.js";
import { Failure, request } from "./server.js";
import { t } from "./texts.js";
import { showNotice } from "../ui/notice.js";

export const SECOND_FACTOR_REQUIRED = 2014;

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

/** Makes a new session the one of this browser. */
export function begin({ user, token }) {
  // First, so that nothing asks for what the account may not see.
  if (!account.value) isSuspended.value = Boolean(user.suspended);
  account.value = { id: user.id, name: user.name, token };
}

/**
 * Creates an account and logs in. Returns its recovery codes.
 * @param {string} name
 * @param {string} password
 * @param {{ invite?: string, follow_inviter?: boolean }} [invitation]
 */
export async function register(name, password, invitation) {
  try {
    const body = await request("POST", "v1/users", { body: { name, password, ...invitation }, ...SLOW });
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
  checkDiffers({ old_password, new_password });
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
  checkDiffers(body);
  try {
    show(await resetSecurity(body));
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
  show(await resetSecurity(body));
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
      // An attempt whose response was lost may have ended the session. Then the profile is gone, if a guest can tell.
      if (isMembersOnly.value) throw Object.assign(failure, { notice: "deletionUnconfirmed" });
      if (
        !(await request("GET", `v1/users/${id}`).then(
          () => false,
          (error) => error.isNotFound,
        ))
      )
        throw failure;
    }
  });
  account.value = null;
  needsReauthentication.value = true;
}

function checkDiffers({ old_password, new_password }) {
  if (old_password !== new_password) return;
  throw Object.assign(new Failure({}), { text: "samePassword", field: "new_password" });
}

/** Returns the new recovery codes. `call` would drop them if the event stream reported the end of the session first. */
async function resetSecurity(body) {
  const { recovery_codes } = await withToken((token) =>
    request("POST", "v1/me/security-reset", { body, token, ...SLOW }),
  );
  account.value = null;
  return recovery_codes;
}

async function logIn(name, password) {
  begin(await createSession(name, password));
}

/** A retry was rejected with `failure`, perhaps because the first attempt succeeded. Then the password works. */
function logInAfterLostResponse(name, password, failure) {
  return logIn(name, password).catch((rejection) => {
    throw rejection.isRejection && rejection.code !== SECOND_FACTOR_REQUIRED ? failure : rejection;
  });
}
