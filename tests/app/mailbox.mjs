// Reads the mail that the test's SMTP server stores, so that the story can follow the links in it.
import { readFile, readdir, rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

const TIMEOUT_MS = 90_000;
const POLL_MS = 50;

/** Removes mails until one has a link that matches `wanted`, and returns its route. */
export async function nextMail(wanted = /code=/) {
  const folder = `${process.env.YIN_APP_MAILDIR}/new`;
  for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline; await sleep(POLL_MS)) {
    const [name] = await readdir(folder);
    if (!name) continue;
    const mail = await readFile(`${folder}/${name}`, "utf8");
    await rm(`${folder}/${name}`);
    const [route] = decoded(mail).match(/#\/\S+/);
    if (wanted.test(route)) return route;
  }
  throw new Error("no mail arrived");
}

function decoded(mail) {
  if (/Encoding: base64/i.test(mail)) return Buffer.from(mail.slice(mail.indexOf("\n\n")), "base64").toString();
  if (!/quoted-printable/i.test(mail)) return mail;
  return mail.replaceAll("=\n", "").replace(/=([0-9A-F]{2})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}
