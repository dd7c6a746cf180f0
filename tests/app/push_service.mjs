// A push service (RFC 8030) for one device, which also decrypts the messages as that device's browser would.
import { strict as assert } from "node:assert";
import { createDecipheriv, createECDH, hkdfSync, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";

const SALT_BYTES = 16;
/** The salt, the size of a record, and the length of the sender's key. */
const HEADER_BYTES = 21;
const TAG_BYTES = 16;

/**
 * Listens at `origin`. Returns the device's `keys`, and the list to which the text of each message is added.
 * The path of an endpoint is the public key of the site that may send to it.
 */
export async function startPushService(origin) {
  const device = createECDH("prime256v1");
  const auth = randomBytes(16);
  const keys = { p256dh: device.generateKeys("base64url"), auth: auth.toString("base64url") };
  const messages = [];
  const server = createServer(async (request, response) => {
    assert.equal(request.headers.authorization.split(", k=")[1], request.url.slice(1));
    assert.equal(request.headers["content-encoding"], "aes128gcm");
    messages.push(decrypt(await buffer(request), device, auth));
    response.writeHead(201, { Connection: "close" }).end();
  });
  const { hostname, port } = new URL(origin);
  await once(server.listen(port, hostname).unref(), "listening");
  return { keys, messages };
}

/** Returns the text of a message, which has one record (RFC 8291). */
function decrypt(body, device, auth) {
  const derive = (secret, salt, info, length) => Buffer.from(hkdfSync("sha256", secret, salt, info, length));
  const salt = body.subarray(0, SALT_BYTES);
  const recordStart = HEADER_BYTES + body[HEADER_BYTES - 1];
  const sender = body.subarray(HEADER_BYTES, recordStart);
  const parties = Buffer.concat([Buffer.from("WebPush: info\0"), device.getPublicKey(), sender]);
  const secret = derive(device.computeSecret(sender), auth, parties, 32);
  const key = derive(secret, salt, "Content-Encoding: aes128gcm\0", 16);
  const nonce = derive(secret, salt, "Content-Encoding: nonce\0", 12);
  const decipher = createDecipheriv("aes-128-gcm", key, nonce).setAuthTag(body.subarray(-TAG_BYTES));
  const padded = Buffer.concat([decipher.update(body.subarray(recordStart, -TAG_BYTES)), decipher.final()]);
  // The padding begins with the byte 2.
  return padded.subarray(0, padded.lastIndexOf(2)).toString();
}
