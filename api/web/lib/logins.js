// Passkeys and OpenID Connect. Functions that log in return the new session; `begin` in lib/account.js adopts it.
import { SLOW, call, needsReauthentication } from "./account.js";
import { Failure, home, request } from "./server.js";

const STORED = "yin.oidc";

/** Passkeys need a secure context and a domain name. */
export const canUsePasskeys = "PublicKeyCredential" in globalThis && !/^[\d.]+$|:/.test(location.hostname);

export async function logInWithPasskey() {
  const { options, ceremony } = await request("POST", "v1/passkey-challenges", { body: { app_url: home } });
  const credential = await askAuthenticator("get", options);
  const session = await request("POST", "v1/passkey-sessions", { body: { ceremony, credential }, ...SLOW });
  // The authenticator may still show an earlier name.
  const { name } = session.user;
  const { rpId } = JSON.parse(options);
  const userId = JSON.parse(credential).response.userHandle;
  const signals = /** @type {any} */ (PublicKeyCredential);
  signals.signalCurrentUserDetails?.({ rpId, userId, name, displayName: name }).catch(console.warn);
  return session;
}

/** Returns the challenge for `addPasskey`. Safari calls an authenticator only right after a click, so these are two steps. */
export function beginPasskey(password) {
  return call("POST", "me/passkey-challenges", { body: { password, app_url: home }, ...SLOW });
}

export async function addPasskey({ options, ceremony }, name) {
  const credential = await askAuthenticator("create", options);
  return call("POST", "me/passkeys", { body: { ceremony, credential, name }, ...SLOW });
}

/** Leaves for the provider, which returns to `#/oidc`. `purpose` is `login`, `link` or `confirm`. */
export async function visitProvider(purpose) {
  const asksAgain = purpose !== "login" || needsReauthentication.value;
  const body = { app_url: home, reauthenticate: asksAgain || undefined };
  const { url, ceremony } = await request("POST", "v1/oidc/authorizations", { body, ...SLOW });
  if (!/^https?:/.test(url)) throw new Failure({ status: 502, detail: "the provider's address is invalid" });
  sessionStorage.setItem(STORED, JSON.stringify({ ceremony, purpose, route: location.hash.slice(1) }));
  location.assign(url);
}

/** Returns what this tab stored before it left for the provider, once. */
export function takeVisit() {
  const stored = JSON.parse(sessionStorage.getItem(STORED));
  sessionStorage.removeItem(STORED);
  return stored;
}

/** Takes and returns the JSON forms of WebAuthn Level 3. Safari has its own converters only from 18.4. */
async function askAuthenticator(method, text) {
  const publicKey = JSON.parse(text, (name, value) => (name === "challenge" ? bytesOf(value) : value));
  for (const named of [publicKey.user ?? [], publicKey.excludeCredentials ?? []].flat()) named.id = bytesOf(named.id);
  const { id, type, response } = await navigator.credentials[method]({ publicKey }).catch((error) => {
    const name = error.name === "InvalidStateError" ? "passkeyExists" : "passkeyCancelled";
    throw Object.assign(new Failure({}), { text: name });
  });
  const names = ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"];
  const members = names.filter((name) => response[name]).map((name) => [name, textOf(response[name])]);
  return JSON.stringify({ id, rawId: id, type, response: Object.fromEntries(members) });
}

function bytesOf(base64url) {
  return Uint8Array.from(atob(base64url.replaceAll("-", "+").replaceAll("_", "/")), (it) => it.charCodeAt(0));
}

function textOf(buffer) {
  return btoa(String.fromCharCode(...new Uint8Array(buffer)))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replace(/=+$/, "");
}
