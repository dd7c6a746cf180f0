// A minimal SMTP server that receives the nodes' mail, so that the story can follow the links in it.
import { EventEmitter, on } from "node:events";
import { createServer } from "node:net";
import { createInterface } from "node:readline";

const TIMEOUT_MS = 90_000;

/** Listens on a loopback port. Returns a function that waits for the next mail and returns the route of its link. */
export function openMailbox(port) {
  const mails = new EventEmitter();
  const received = on(mails, "mail");
  createServer((socket) => converse(socket, (mail) => mails.emit("mail", mail))).listen(port, "127.0.0.1").unref();
  return async () => {
    const timer = setTimeout(() => mails.emit("error", new Error("no mail arrived")), TIMEOUT_MS);
    const { value: [mail] } = await received.next();
    clearTimeout(timer);
    return decoded(mail).match(/#\/\S+/)[0];
  };
}

function converse(socket, onMail) {
  let lines = null;
  socket.unref().write("220 ready\r\n");
  createInterface({ input: socket, crlfDelay: Infinity }).on("error", () => socket.destroy()).on("line", (line) => {
    if (lines && line !== ".") return lines.push(line);
    if (lines) onMail(lines.join("\n"));
    lines = line === "DATA" ? [] : null;
    socket.write(lines ? "354 go on\r\n" : line === "QUIT" ? "221 bye\r\n" : "250 ok\r\n");
  });
}

function decoded(mail) {
  if (!/quoted-printable/i.test(mail)) return mail;
  return mail.replaceAll("=\n", "").replace(/=([0-9A-F]{2})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}
