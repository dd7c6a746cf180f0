// Passkeys, an authenticator app, OpenID Connect and API tokens, on three voters and a learner, and after a restore.
//
//   YIN_APP_PROGRAM=YIN YIN_APP_DATA=DATA node login.mjs BROWSER OUT ISSUER URL URL URL LEARNER
//
// It prints "restore", and then reads the URL of a node that was restored from a backup.
// `tests/tests/blackbox/social/app.rs` starts this.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";

import { PASSWORD, PHONE, Person, addAuthenticator, need, openBrowser, traceFailures } from "./people.mjs";
import { call, register, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

const [program, out, issuer, ...nodes] = process.argv.slice(2);
const learner = nodes.at(-1);
/** Passkeys need a host name. All of these are below the site's passkey domain. */
const pageOf = (node) => node.replace("127.0.0.1", `n${new URL(node).port}.site.localhost`);
const yin = (...words) =>
  execFileSync(process.env.YIN_APP_PROGRAM, [...words, "--data", process.env.YIN_APP_DATA], { encoding: "utf8" });
const step = (name, run) => (console.log(name), run());

traceFailures(out);
yin("config", "set", "login.passkey_domain", "site.localhost");
const provider = await startProvider();
const browser = await openBrowser(program);
await register(nodes[0], "ada");
const ada = await Person.arrive(browser, `${pageOf(nodes[0])}/#/settings/login`, { ...PHONE, isStill: true });
const authenticator = await addAuthenticator(ada);
const look = (name) => lookAt(ada, name, out);
let secret;
let usedStep = 0;

await step("ada adds a passkey, which the learner verifies", async () => {
  await ada.button("Log in").click();
  await look("login");
  await ada.submit({ "User name": "ada", Password: PASSWORD });
  await ada.button("Add: Passkey").click();
  await finishAt(ada, "me/passkeys", learner);
  await ada.submit({ Password: PASSWORD });
  await ada.field("Name").fill("My phone");
  await look("new-passkey");
  await ada.button("Create passkey").click();
  await ada.sees("Your earlier codes no longer work.");
  await look("new-codes");
  await ada.press("I’ve saved them");
  await ada.sees("Passkey for site.localhost");
});

await step("she adds an authenticator app", async () => {
  await ada.button("Add: Authenticator app").click();
  await finishAt(ada, "me/totp", learner);
  await ada.submit({ Password: PASSWORD });
  secret = (await ada.page.locator(".codes code").textContent()).replaceAll(" ", "");
  await look("new-totp");
  await ada.submit({ Code: await nextCode() });
  await ada.button("Remove: Authenticator app").waitFor();
  await look("methods");
  assert.match(yin("show", "key", "MethodsOf"), /not shown/);
});

await step("after a key rotation she is asked to set up the app again", async () => {
  yin("rotate-keys");
  await ada.open("/inbox");
  await ada.page.getByText("Set up your authenticator app again.").click();
  await ada.page.getByText("may have been stolen").waitFor();
  await look("totp-exposed");
  await ada.button("Set up the app again").click();
  await ada.submit({ Password: PASSWORD });
  secret = (await ada.page.locator(".codes code").textContent()).replaceAll(" ", "");
  usedStep = 0;
  await ada.submit({ Code: await nextCode() });
  await ada.button("Set up the app again").waitFor({ state: "detached" });
});

await step("a change that needs a recent login asks for one, and then takes place", async () => {
  await ada.open("/settings/tokens");
  await ada.button("New token").click();
  await ada.routeOnce("**/v1/me/tokens", (route) => route.fulfill({ status: 403, json: { code: 2015 } }), "POST");
  await ada.field("Name").fill("Backup script");
  await look("new-token");
  await ada.submit({ Password: PASSWORD });
  await ada.sees("This change needs a recent login.");
  await look("confirm");
  await ada.button("Use a passkey").click();
  const token = await ada.page.locator(".codes code").textContent();
  await ada.press("Done");
  await ada.sees("Backup script");
  await look("tokens");
  assert.equal((await call(learner, token, "GET", "me")).name, "ada");
  assert.equal((await call(learner, await ada.token(), "GET", "me/sessions")).items.length, 1);
});

await step("one proof at three nodes gives one session", async () => {
  const body = { name: "ada", password: PASSWORD, code: await nextCode() };
  assert.equal((await successes("sessions", body)).length, 1);
  // The passkey has been synchronised since, and the page is another host's.
  await authenticator.setProperties({ backupEligibility: true, backupState: true });
  await ada.page.goto(`${pageOf(learner)}/#/settings/login`);
  await race(ada, "passkey-sessions");
  await ada.button("Log in").click();
  await ada.button("Use a passkey").click();
  await ada.reads("Last used");
});

await step("she links her identity, which does not replace the second factor", async () => {
  provider.subject = "ada-at-school";
  await ada.button("Link: School").click();
  await ada.reads("this identity will log in as @ada");
  await ada.submit({ Password: PASSWORD });
  await ada.sees("Linked to your account.");
  await ada.page.goto(`${pageOf(nodes[1])}/#/settings/login`);
  await ada.button("Log in").click();
  await ada.button("Continue with School").click();
  await ada.field("Code").waitFor();
  await look("second-factor");
});

const ben = await Person.arrive(browser, `${pageOf(nodes[2])}/#/me`, { ...PHONE, isStill: true });
await step("ben has her name and address at the provider, and gets an account of his own, by invitation", async () => {
  provider.subject = "ben-at-school";
  yin("config", "set", "registration", "invite");
  await until(
    () => Promise.all(nodes.map((node) => call(node, null, "GET", "site"))),
    (all) => all.every((it) => it.registration === "invite"),
  );
  await race(ben, "oidc/tickets");
  await ben.button("Log in").click();
  await ben.button("Continue with School").click();
  await ben.submit({ "Invitation code": "wrong" });
  await ben.reads("This invitation is wrong");
  assert.equal(provider.redemptions, 3);
  await ben.submit({ "Invitation code": JSON.parse(yin("invite", "--output", "json")).code });
  await ben.reads("This name is taken");
  await lookAt(ben, "provider-sign-up", out);
  await finishAt(ben, "oidc/users", learner);
  await ben.submit({ "User name": "ben" });
  await ben.seesNotice("Welcome!");
  await ben.open("/settings/export");
  await ben.button("Request download").click();
  await ben.page.locator("a[download]").waitFor();
});

await step("guesses of a code are counted across the nodes", async () => {
  const guess = (at) =>
    call(nodes[at % nodes.length], null, "POST", "sessions", { name: "ada", password: PASSWORD, code: "wrong" });
  const statuses = [];
  while (statuses.at(-1) !== 429 && statuses.length < 32)
    statuses.push(await guess(statuses.length).catch((error) => error.status));
  assert.equal(statuses.at(-1), 429);
});

const cleo = await Person.arrive(browser, `${pageOf(nodes[0])}/#/me`, { ...PHONE, isStill: true });
const refuses = (code, ...request) => assert.rejects(call(nodes[0], ...request), new RegExp(`"code":${code}`));
let recoveryCode;
await step("a member of the provider signs up, and a stranger cannot", async () => {
  yin("config", "set", "registration", "provider");
  assert.throws(() => yin("config", "set", "login.required_claim", "pupils"), /NAME=VALUE/);
  yin("config", "set", "login.required_claim", "groups=pupils");
  await refuses(2050, null, "POST", "users", { name: "eve", password: PASSWORD });
  provider.subject = "stranger";
  await cleo.open("/signup");
  await cleo.reads("You need an account with School");
  await glanceAt(cleo, "provider-registration", out);
  await cleo.button("Continue with School").click();
  await cleo.reads("isn’t a member of this site");
  await glanceAt(cleo, "not-a-member", out);
  provider.subject = "cleo-at-school";
  await cleo.open("/signup");
  await cleo.button("Continue with School").click();
  await cleo.submit({ "User name": "cleo" });
  await cleo.seesNotice("Welcome!");
  await cleo.open("/settings/recovery-codes");
  [recoveryCode] = (await cleo.page.locator(".codes").textContent()).match(/\w{4}(-\w{4}){3}/);
  await cleo.button("I’ve saved them").click();
  yin("user", "role", "cleo", "admin");
  await cleo.open("/moderation/people");
  await cleo.page.reload();
  await cleo.field("Search by name or provider ID").fill("ben-at-school");
  await cleo.page.getByRole("link", { name: /ben/ }).click();
  await cleo.reads(`ID at ${issuer}`);
  await glanceAt(cleo, "identity", out);
});

await step("a disabled member has no way in, except with the operator's code", async () => {
  await call(nodes[0], await cleo.token(), "PUT", "me/password", { old_password: "", new_password: PASSWORD });
  yin("config", "set", "login.provider_only", "true");
  provider.disabled = "cleo-at-school";
  await refuses(2050, await cleo.token(), "DELETE", "me/identity");
  await refuses(2050, null, "POST", "sessions", { name: "cleo", password: PASSWORD });
  const reset = (code) => [null, "POST", "password-resets", { name: "cleo", code, new_password: PASSWORD }];
  await refuses(2050, ...reset(recoveryCode));
  await cleo.open("/settings");
  await cleo.button("Log out").click();
  await cleo.open("/me");
  await cleo.button("Log in").click();
  await cleo.reads("Use your School account");
  await glanceAt(cleo, "provider-only", out);
  await cleo.button("Continue with School").click();
  await cleo.reads("(access_denied)");
  assert.equal(provider.prompt, "login");
  await call(nodes[0], ...reset(yin("user", "reset-password", "cleo").trim()));
  await cleo.open("/me");
  await cleo.button("Log in").click();
  await cleo.button("I have already set a password with a code").click();
  await cleo.field("User name").fill("cleo");
  await cleo.field("Password").fill(PASSWORD);
  await glanceAt(cleo, "provider-only-password", out);
  await cleo.press("Log in");
  await cleo.page.getByRole("heading", { name: "cleo", exact: true }).waitFor();
  // Ada still awaits her second step, for which a passkey remains valid.
  await ada.button("Use a passkey").click();
  await ada.reads("Last used");
  yin("config", "set", "login.provider_only", "false");
});

await step("an expired client secret appears in yin status", async () => {
  provider.isSecretExpired = true;
  for (let attempt = 0; attempt < 3; attempt += 1) {
    const { url, ceremony } = await call(nodes[0], null, "POST", "oidc/authorizations", {});
    await refuses(2034, null, "POST", "oidc/tickets", {
      ceremony,
      code: "c",
      state: new URL(url).searchParams.get("state"),
    });
  }
  assert.throws(() => yin("status", "--output", "json"), {
    stdout: /3 logins with OpenID Connect have failed: invalid_client/,
  });
  provider.isSecretExpired = false;
});

yin("user", "link", "ben", "--issuer", issuer, "--subject", "ben-elsewhere");
assert.match(yin("user", "release-identity", "--issuer", issuer, "--subject", "ben-at-school"), /no longer holds/);
console.log("restore");
const restored = String(await once(process.stdin, "data")).trim();

await step("all three methods work after a restore, also an identity that the operator has linked", async () => {
  provider.subject = "ben-elsewhere";
  for (const [person, button, name] of [
    [ada, "Use a passkey", "ada"],
    [ben, "Continue with School", "ben"],
  ]) {
    await person.page.goto(`${pageOf(restored)}/#/me`);
    await person.button("Log in").click();
    await person.button(button).click();
    await person.page.getByRole("heading", { name, exact: true }).waitFor();
  }
  await call(restored, null, "POST", "sessions", { name: "ada", password: PASSWORD, code: await nextCode() });
});

ada.hasNoErrors(401, 403);
ben.hasNoErrors(404, 409);
cleo.hasNoErrors(401, 403);
await browser.close();
process.exit(0);

/** Returns a code from oathtool for the earliest step that is unused, and valid for at least 30 more seconds. */
async function nextCode() {
  const current = () => Math.floor(Date.now() / 30_000);
  usedStep = Math.max(usedStep + 1, current());
  await until(current, (step) => step + 1 >= usedStep);
  return execFileSync("oathtool", ["--totp", "--base32", "--now", `@${30 * usedStep}`, secret], {
    encoding: "utf8",
  }).trim();
}

async function successes(path, body) {
  const results = await Promise.allSettled(nodes.slice(1).map((node) => call(node, null, "POST", path, body)));
  assert.deepEqual(
    results.filter((it) => it.reason && it.reason.status !== 403),
    [],
  );
  if (results.every((it) => it.reason)) throw results[0].reason;
  return results.filter((it) => it.value).map((it) => it.value);
}

/** Sends the app's next request for `path` to three nodes at once, and gives it the only successful response. */
function race(person, path) {
  return person.routeOnce(`**/v1/${path}`, async (route) => {
    const won = await successes(path, route.request().postDataJSON());
    assert.equal(won.length, 1);
    await route.fulfill({ status: 201, json: won[0] });
  });
}

/** Sends the request that ends a ceremony to another node. */
function finishAt(person, path, node) {
  return person.context.route(`**/v1/${path}`, async (route) => {
    if (route.request().method() !== (path === "me/totp" ? "PUT" : "POST")) return route.fallback();
    await route.fulfill({ response: await route.fetch({ url: `${node}/v1/${path}` }) });
  });
}

/** Starts `oidc-provider`. It logs in `subject` without a form, and gives everybody the same name and address. */
async function startProvider() {
  const { default: Provider } = need("oidc-provider");
  const state = { subject: "", redemptions: 0 };
  // As with Authelia, only the userinfo endpoint has the groups.
  const claims = (sub, use) => ({
    sub,
    preferred_username: "ada",
    email: "ada@example.org",
    groups: use === "userinfo" ? [sub === "stranger" ? "guests" : "pupils"] : undefined,
  });
  const oidc = new Provider(issuer, {
    clients: [{ client_id: "yin", client_secret: "s3cret/+ :", redirect_uris: ["http://localhost/"] }],
    pkce: { required: () => true },
    claims: { profile: ["preferred_username", "email", "groups"] },
    conformIdTokenClaims: false,
    expiresWithSession: () => false,
    features: { devInteractions: { enabled: false } },
    findAccount: (_, sub) => ({ accountId: sub, claims: (use) => claims(sub, use) }),
  });
  // The restored node's port is not known yet.
  oidc.Client.prototype.redirectUriAllowed = (uri) =>
    /^http:\/\/n\d+\.site\.localhost:\d+\/v1\/oidc\/callback$/.test(uri);
  const serve = oidc.callback();
  const server = createServer(async (request, response) => {
    if (request.url === "/token") state.redemptions += 1;
    if (state.isSecretExpired) request.headers.authorization = `Basic ${btoa("yin:expired")}`;
    if (!request.url.startsWith("/interaction/")) return serve(request, response);
    state.prompt = (await oidc.interactionDetails(request, response)).params.prompt;
    if (state.subject === state.disabled)
      return oidc.interactionFinished(request, response, { error: "access_denied" });
    const grant = new oidc.Grant({ accountId: state.subject, clientId: "yin" });
    grant.addOIDCScope("openid profile");
    await oidc.interactionFinished(request, response, {
      login: { accountId: state.subject },
      consent: { grantId: await grant.save() },
    });
  });
  // Otherwise the provider would remember a browser's first subject.
  oidc.on("authorization.success", (context) => context.oidc.session.destroy());
  await once(server.listen(Number(new URL(issuer).port), "127.0.0.1"), "listening");
  return state;
}
